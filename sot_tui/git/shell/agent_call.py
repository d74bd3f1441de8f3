"""Finds out what the user's alias or function for an agent does, by calling it with a stand-in for the program.

Most only add variables and arguments, and the agent is then started directly with those. Its account is thus known in
advance, and no shell stays above it. Any other runs in the shell.
"""

import os
import re
import shlex
import sys
from collections.abc import Mapping
from contextlib import suppress
lazy from tempfile import TemporaryDirectory

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
from sot_tui.git.shell import running
from sot_tui.git.shell.running import END, PART, PRINT_ENVIRONMENT, UserShell

_TRIAL = "--version"
"""The argument for the trial call. It is harmless if the real program is reached after all."""
_STAND_IN = f"""#!/bin/sh
case " $* " in *" {_TRIAL} "*) {PRINT_ENVIRONMENT}; echo {PART}; printf '%s\\0' "$@"; echo {PART};; esac
"""
_STAND_IN_VARIABLE = "_SOT_STAND_IN"
_VALUE = r"""(?:"[^"]*"|'[^']*'|\$?\([^)]*\)|[^\s"'(])*"""
_BEFORE_PROGRAM = rf"\s*(?:\(?[^\s()]+\)\s*)?\(?\s*(?:(?:then|else|and|or|command|exec|env|-u \w+|\w+={_VALUE})\s+)*"
_PASSES_ARGUMENTS = r"\$\{?[@*]|\$argv"
_ONLY_ENDS_BLOCKS = r"\s*(?:fi|esac|end|else|return.*|[})]|[^\s()]+\)|(?:case|elif|else if) .*)?\s*"
_NEEDS_SHELL = r"\b(?:read|select|fzf|umask|ulimit|trap|cd)\b|\$\{?[1#]|\$argv\[|count \$argv"


class AgentCall(Record):
    """What typing an agent's name comes to. The default is the plain program."""

    environ: dict[str, str]
    program: str = ""
    """The path that the definition names, if any."""
    arguments: tuple[str, ...] = ()
    is_wrapped: bool = False
    """Whether another program runs the agent, or what runs is unknown. The fields above may then be incomplete."""
    script: str = ""
    """A program that calls the definition in the user's shell, if the fields above do not say all that it does."""


def try_agent_call(name: str, definition: str, environ: dict[str, str]) -> AgentCall:
    """Call the alias or function `name` in the folder `PWD`, and return what it does. Blocks, and raises OSError.

    A stand-in that prints its variables and arguments comes first on PATH. If the definition names the agent by a full
    path, it is redefined for the trial to name the stand-in.
    """
    shell = UserShell(environ)
    parts = []
    spelled, program = _find_named_program(name, definition, environ)
    redefinition = definition.replace(spelled, f"${_STAND_IN_VARIABLE}") if program else ""
    scripts = f"{paths.tui_state_folder(environ)}/shell"
    paths.make_folder(Disk(), scripts)
    with TemporaryDirectory(dir=scripts) as stand_ins, suppress(OSError):
        _write_program(f"{stand_ins}/{name}", _STAND_IN)
        trial = UserShell(
            environ | {"PATH": f"{stand_ins}:{environ['PATH']}", _STAND_IN_VARIABLE: f"{stand_ins}/{name}"}
        )
        command = f"eval {shell.quote(redefinition)}; eval {shell.quote(f'{name} {_TRIAL}')}; echo {END}"
        parts = running.read_parts(*trial.prepare_command(command, environ["PWD"]), environ["PWD"])
    is_wrapped, needs_shell = _classify(name, definition.replace(spelled, name) if program else definition)
    # The stand-in prints its variables and its arguments, so three parts mean that it ran exactly once.
    call = AgentCall(environ, program, is_wrapped=is_wrapped or len(parts) != 3)
    if len(parts) == 3:
        seen = running.parse_environment(parts[0])
        seen.pop(_STAND_IN_VARIABLE, None)
        seen["PATH"] = seen.get("PATH", "").replace(f"{stand_ins}:", "")
        variables = {key: value for key, value in environ.items() if not running.is_variable_name(key)}
        variables |= {key: value for key, value in seen.items() if running.is_variable_name(key)}
        arguments = (word for word in os.fsdecode(parts[1]).split("\0")[:-1] if word != _TRIAL)
        call = call.replace(environ=variables, arguments=tuple(arguments))
    if call.is_wrapped or needs_shell:
        start = shlex.join((sys.executable, "-E", "-P", "-m", running.__name__, name))
        _write_program(f"{scripts}/{name}", f'#!/bin/sh\nexec {start} "$@"\n')
        call = call.replace(script=f"{scripts}/{name}")
    return call


def _find_named_program(name: str, definition: str, environ: Mapping[str, str]) -> tuple[str, str]:
    """Return a path to the agent in a definition, as it is spelled and in full; or two empty strings."""
    pattern = rf"""(?<![\w./}}])(?:~|\$\{{?HOME\}}?)?/[^\s'"=;]*/{re.escape(name)}\b(?![./-])"""
    for spelled in re.findall(pattern, definition):
        path = re.sub(r"^[^/]+", lambda _: paths.home_folder(environ), spelled)
        if os.path.isfile(path):
            return spelled, path
    return "", ""


def _classify(name: str, definition: str) -> tuple[bool, bool]:
    """Return whether a definition hands the agent to another program, and whether it needs a shell for more.

    This is a guess from the text. The "calls" are the statements that pass the arguments on. The agent is wrapped
    unless each of them starts it directly. A shell is needed if anything runs after the last call, or if the definition
    is interactive, changes the process's state or inspects its arguments.
    """
    if definition.startswith("alias "):
        alias, _, function = definition.partition("\n")
        with suppress(ValueError):
            definition = f'{shlex.split(alias)[-1].partition("=")[2]} "$@"\n{function}'
    body = re.sub(rf"(?m)^(?:function {re.escape(name)}\b.*|{re.escape(name)} \(\).*|\s*#.*)$", "", definition)
    statements = re.split(r"[;\n|&]+", body.replace("\\\n", " "))
    calls = [number for number, text in enumerate(statements) if re.search(_PASSES_ARGUMENTS, text)]
    direct = rf"{_BEFORE_PROGRAM}[\\\"']?{re.escape(name)}[\"']?\s"
    calls = [number for number in calls if not re.search(r"\$argv\[|count \$argv", statements[number])]
    is_wrapped = not calls or not all(re.match(direct, statements[number]) for number in calls)
    has_more = any(
        not re.fullmatch(_ONLY_ENDS_BLOCKS, text) or ">" in statements[calls[-1]]
        for text in (statements[calls[-1] + 1 :] if calls else ())
    )
    return is_wrapped, has_more or bool(re.search(_NEEDS_SHELL, body))


def _write_program(path: str, text: str) -> None:
    Disk().write_atomically(path, os.fsencode(text), 0o700)
