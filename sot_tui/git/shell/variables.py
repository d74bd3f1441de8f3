"""Finds the variables that the user's shell has in a folder, and what they lack (docs/internals/terminals.md).

Start-up files would overwrite what the user has set by hand. So a shell in the caller's folder is compared with one in
the project's, after its hooks for a new folder and prompt. Only the difference is applied to the caller's variables.
"""

import os
import re
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import takewhile
lazy from concurrent.futures import ThreadPoolExecutor

from sot_tui.agents import catalog
from sot_tui.base import paths, processes, runner
from sot_tui.base.records import Record
from sot_tui.git import project_environment
from sot_tui.git.shell import running
from sot_tui.git.shell.running import (
    COMMANDS_VARIABLE,
    END,
    NEW_VARIABLE,
    PART,
    PRINT_ENVIRONMENT,
    SHELL_VARIABLE,
    TIME_LIMIT_SECS,
    UserShell,
)

NOTES_VARIABLE = "_SOT_SHELL_NOTES"
"""What to tell the user before a command of the project runs."""
LOCATION_VARIABLES = frozenset({"HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR"})
"""These variables and `SOT_*` locate our files, so an agent must have the same values as its daemon."""
_KEY_AGENT_VARIABLES = ("SSH_AUTH_SOCK", "SSH_AGENT_PID")
_NODE_FILES = (".nvmrc", ".node-version")
_VERSION_FILES = (*_NODE_FILES, ".tool-versions", ".ruby-version", ".python-version", "mise.toml", ".mise.toml")


class ShellVariables(Record):
    environ: dict[str, str]
    notes: tuple[str, ...] = ()
    """What could not be honoured, for the user."""
    definition: str = ""
    """The alias or function that has the requested program's name."""


def identify_parent_shell(pid: int, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the mark for the environment of a process that the user typed at a prompt, or nothing.

    Whatever such an environment lacks of the start-up files, the user has unset, unless those files are newer.
    """
    parent = next(processes.iter_ancestors(pid), 0)
    argv = processes.read_arguments_or_process_name(parent) if parent else []
    program = processes.read_executable(parent) if catalog.is_interactive_shell(argv) else ""
    if not program:
        return {}
    is_login = argv[0].startswith("-") or not {"-l", "--login"}.isdisjoint(argv)
    mark = {SHELL_VARIABLE: f"-{program}" if is_login else program}
    shell = UserShell({**environ, **mark})
    started = time.time() - (processes.read_process_age_secs(parent) or 0)
    return mark if shell.is_supported and not shell.has_changed_since(started) else {}


def read_shell_variables(environ: Mapping[str, str], folder: str, root: str, program: str = "") -> ShellVariables:
    """Return a caller's environment as it would be in `folder`. It blocks, and reports failures as notes.

    The variables of projects other than the one at `root` are removed first, unless that is empty.
    """
    own = project_environment.strip_other_project_variables(environ, root) if root else dict(environ)
    own = {name: own[name] for name in own.keys() - {COMMANDS_VARIABLE, NOTES_VARIABLE, NEW_VARIABLE}} | {"PWD": folder}
    shell = UserShell(own)
    lost = "so its version managers, direnv, functions and aliases are not used"
    if not shell.is_supported:
        return ShellVariables(own, () if shell.name in {"sh", "dash"} else (f"Your shell is {shell.name}, {lost}",))
    try:
        before, started, entered, names, definition = _ask_shell(shell, environ.get("PWD", ""), folder, program)
    except OSError as error:
        return ShellVariables(own, (f"Your {shell.name} {error.strerror}, {lost}",))
    base = running.parse_environment(before)
    new = running.parse_environment(entered)
    # A start-up file may start a key agent of its own, which is empty.
    base |= {name: value for name, value in running.parse_environment(started).items() if name in _KEY_AGENT_VARIABLES}
    result = dict(own)
    # `base` is a new shell in the caller's folder, and `new` one in the project's. A variable takes the value from
    # `new` if the two differ, if the caller lacks it without having unset it, or if mise has set it. Any other keeps
    # the caller's value.
    is_new = SHELL_VARIABLE not in environ or NEW_VARIABLE in environ
    for name in filter(_may_change, {*own, *base, *new}):
        is_missing = name not in own and (name in environ or is_new)
        if new.get(name) != base.get(name) or is_missing or project_environment.is_set_by(own, name, "__MISE_DIFF"):
            result.pop(name, None)
            if name in new:
                result[name] = new[name]
    commands = (name for name in os.fsdecode(names).split() if name[0].isalpha() and not name.startswith("fish_"))
    result |= {SHELL_VARIABLE: shell.spelling, COMMANDS_VARIABLE: " ".join(commands)}
    result["PATH"] = _merge_paths(*(variables.get("PATH", os.defpath).split(":") for variables in (own, base, new)))
    return ShellVariables(result, (), os.fsdecode(definition).strip())


def _ask_shell(shell: UserShell, caller_folder: str, folder: str, program: str) -> list[bytes]:
    """Run the shell in the caller's folder and in the project's, side by side, and return five raw outputs.

    They are: its variables in the caller's folder, those in `folder`, those in `folder` after the hooks have run, the
    names of its functions and aliases, and the definition of `program`.
    """
    dialect = shell.dialect
    quote = shell.quote
    hooks = f"cd {quote(folder)}\n{dialect.run_prompt_hooks}"
    if shell.name == "fish":  # its direnv hook can postpone its work until a command is entered
        hooks += "\nemit fish_preexec"
    definition = dialect.print_definition.format(quote(program)) if program else "true"
    script = (
        f"{PRINT_ENVIRONMENT}; eval {quote(hooks)} >/dev/null; {PRINT_ENVIRONMENT}; "
        f"echo {PART}; {dialect.list_commands}; echo {PART}; {definition}; echo {END}"
    )
    caller_folder = caller_folder if os.path.isdir(caller_folder) else paths.home_folder(shell.environ)
    with ThreadPoolExecutor(1) as pool:
        in_project = pool.submit(running.read_parts, *shell.prepare_script(script), folder)
        if os.path.samefile(caller_folder, folder):
            return in_project.result()[:1] + in_project.result()
        before = running.read_parts(*shell.prepare_script(f"{PRINT_ENVIRONMENT}; echo {END}"), caller_folder)
        return before + in_project.result()


def _may_change(name: str) -> bool:
    is_ours = name in LOCATION_VARIABLES or name.startswith(("SOT_", "_SOT_"))
    return running.is_variable_name(name) and not is_ours and name != "PATH"


def _merge_paths(own: list[str], base: list[str], new: list[str]) -> str:
    """Return the caller's PATH `own`, with the changes from the shell's `base` PATH to its `new` one.

    The caller's order is kept. A folder that the shell puts before the system's goes first, and any other last.
    """
    added = [entry for entry in new if entry not in own or entry not in base]
    kept = [entry for entry in own if entry in new or entry not in base]
    preferred = set(takewhile(lambda entry: entry not in {"/usr/bin", "/bin"}, new))
    return ":".join(dict.fromkeys((*(entry for entry in added if entry in preferred), *kept, *added)))


def ask_for_other_versions(folder: str, original: str) -> bool:
    """Return whether a worktree's folder names other versions of tools than the same folder in the main checkout."""
    return any(_read(f"{folder}/{name}") not in {"", _read(f"{original}/{name}")} for name in _VERSION_FILES)


def is_envrc_allowed(environ: Mapping[str, str], folder: str) -> bool:
    status = runner.run_and_capture_stdout(("direnv", "status"), TIME_LIMIT_SECS, env=environ, cwd=folder)
    return bool(re.search(r"^Found RC allowed (?:true|0)$", status, re.MULTILINE))


def list_unmet_wishes(environ: Mapping[str, str], folder: str, top: str) -> Iterator[str]:
    """Yield a note for each `.envrc` or Node version file of a project that the user's shell does not honour.

    `environ` is what the shell has for `folder`, which is in the checkout `top`.
    """
    envrc = environ.get("DIRENV_DIR", "").removeprefix("-")
    if envrc and not is_envrc_allowed(environ, envrc):
        yield f"{envrc}/.envrc is not loaded until you run direnv allow there"
    files = ((name, _read(f"{place}/{name}")) for place in (folder, top) for name in _NODE_FILES)
    name, wanted = next(((name, text.split()[0].removeprefix("v")) for name, text in files if text), ("", ""))
    if re.fullmatch(r"\d+(?:\.\d+){0,2}", wanted):  # only nvm knows what `lts/*` means
        node = runner.run_and_capture_stdout(("node", "--version"), TIME_LIMIT_SECS, env=environ, cwd=environ["PWD"])
        if not f"{node}.".startswith(f"v{wanted}."):
            yield f"{name} asks for Node {wanted}, but your shell has {node or 'none'} in this project"


def _read(path: str) -> str:
    with suppress(OSError):
        if os.path.isfile(path):
            with open(path, encoding="utf-8-sig", errors="replace") as file:
                return file.read(1 << 16).strip()
    return ""
