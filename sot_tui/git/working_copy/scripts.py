"""Reads what a command really runs: the scripts of package.json, the tasks of make, just and Task, and script files.

It only reads text, so it misses what is computed or included. Nothing is run, and all text is untrusted.
"""

import os
import re
from collections.abc import Iterator
lazy from fnmatch import fnmatchcase

from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.git.checks.steps import SIMPLE_COMMAND, StepKind, classify_step, strip_wrappers
lazy from sot_tui.git.working_copy.toolchains import ProjectFolder

RUNNERS = {
    "make": ("GNUmakefile", "Makefile", "makefile"),
    "just": ("justfile", "Justfile", ".justfile"),
    "task": ("Taskfile.yml", "Taskfile.yaml"),
}
_NODE_RUNNERS = frozenset({"npm", "pnpm", "yarn", "bun", "npm-run-all", "run-s", "run-p", "concurrently"})
_NODE_INSTALL = re.compile(r"(?:npm|pnpm|yarn|bun) (?:ci|i|install)\b|yarn(?: --[\w-]+)*$")
"""A command that installs Node packages, such as `npm ci` or a bare `yarn`."""
_ALL_MEMBERS = re.compile(r" (?:-r|--recursive|--workspaces|workspaces|--filter '\*')(?!\S)")
"""An option that runs a script in every package of a workspace, as in `pnpm -r test`."""
_FOLDER_OPTION = re.compile(r" (?:-C|--prefix|--dir|--cwd)[ =](\S+)")
"""Captures the folder in which a command runs, as in `make -C api` or `npm --prefix=web test`."""
_SHELL_PART = re.compile(rf"[()]|{SIMPLE_COMMAND.pattern}")
"""A parenthesis, or one command such as `cd api`."""
_MAKE_VARIABLE = re.compile(r"(?m)^(?:export )?(\w+)[ \t]*[:?]?=[ \t]*(.*)")
"""Captures the name and the value in a Makefile line such as `PYTHON ?= python3`."""
_SHELL_WORD = re.compile(r"if|then|elif|else|fi|for|while|do|done|case|esac|cd|echo|exit|export|set|source|test|true")
"""A shell keyword or builtin, such as `if` or `cd`."""
_MAX_SCRIPTS = 100
_SHOWN_CHARS = 400


class Script(Record):
    """The text of a named task or script, or of a whole script file."""

    source: str
    """The file in which the script was found."""
    name: str
    """The task's or script's name. Empty if the script is the whole file."""
    text: str

    def describe(self) -> str:
        """Return one line that shows the user what the script runs, without its comments and cut to a fixed length."""
        lines = (line.strip() for line in self.text.replace("\\\n", " ").split("\n"))
        text = " ".join("; ".join(line for line in lines if line and not line.startswith("#")).split())
        if len(text) > _SHOWN_CHARS:
            text = f"{text[:_SHOWN_CHARS]}… and {len(text) - _SHOWN_CHARS:,} more characters"
        place = f"{self.name} in {self.source}" if self.name else self.source
        return sanitize_line(f"{place} runs: {text}", 2 * _SHOWN_CHARS)


def read_tasks(folder: ProjectFolder, runner: str) -> tuple[str, dict[str, str]]:
    """Return the name of the file with a runner's tasks, and each task's text by its name.

    A runner that is not in `RUNNERS` is taken for Node's, whose tasks are the scripts of package.json.
    """
    if runner not in RUNNERS:
        scripts = folder.read_table("package.json", "scripts")
        return "package.json", {name: text for name, text in scripts.items() if isinstance(text, str)}
    source = next((name for name in RUNNERS[runner] if name in folder.files), "")
    text = folder.read(source).replace("\r\n", "\n").replace("\\\n", " ")
    variables = {"MAKE": "make", **dict(_MAKE_VARIABLE.findall(text))}
    text = re.sub(r"\$[({](\w+)[)}]", lambda match: variables.get(match[1], match[0]), text)
    indent = "  " if runner == "task" else ""
    tasks: dict[str, str] = {}
    # A task is a `name:` line (not `name :=`) with the indented lines below it. A Taskfile indents all by two more.
    for names, body in re.findall(rf"(?m)^{indent}@?(\w[\w ./-]*)[^:=\n]*:(?!=)(.*(?:\n(?:{indent}[ \t].*)?$)*)", text):
        for name in names.split():
            tasks[name] = tasks.get(name, "") + re.sub(r" ##.*", "", body)  # make joins the rules of one target
    return source, tasks


def list_scripts(root: ProjectFolder, command: str, folder: str = "") -> list[Script]:
    """Return the scripts that a shell command runs in a folder, each followed by those that it runs in turn."""
    scripts: list[Script] = []

    def add(script: Script, place: str, runner: str) -> None:
        if script in scripts or len(scripts) >= _MAX_SCRIPTS:
            return
        scripts.append(script)
        if runner in RUNNERS:
            # A task names those that it depends on without the runner's name.
            needed = script.text if runner == "task" else script.text.partition("\n")[0]
            for name in re.findall(r"[\w:./-]+", needed):
                follow(f"{runner} {name}", place)
        follow(script.text, place)

    def follow(text: str, start: str) -> None:
        for place, simple in _split_commands(text, start):
            for script_place, script in _find_scripts(root, place, simple):
                add(script, script_place, simple.partition(" ")[0])

    follow(command, folder)
    return scripts


def list_programs(recipe: str) -> set[str]:
    """Return the programs that a runner's task needs on PATH, and the linters that it starts through another."""
    programs = set()
    body = re.sub(r"(?m)^\s*#.*", "", recipe.partition("\n")[2])  # the first line names other tasks
    for part in SIMPLE_COMMAND.findall(body):
        command = part.strip().lstrip("@-+ ")
        first = re.match(r"(?:\w+=\S* +)*([a-z][\w.-]*)(?!\S)", command)
        if first and not _SHELL_WORD.fullmatch(first[1]):
            programs.add(first[1])
        module = re.match(r"python[\d.]* -m (\w+)", command)
        if module and classify_step(module[1]) in {StepKind.LINT, StepKind.TYPES}:
            programs.add(module[1])
    return programs


def _split_commands(text: str, folder: str) -> Iterator[tuple[str, str]]:
    """Yield each simple command with the folder in which it runs."""
    folders = [folder]
    for part in _SHELL_PART.findall(re.sub(r"(?m)^\s*#.*", "", text)):
        command = strip_wrappers(part.strip().lstrip("@-+ "))
        if part == "(":
            folders.append(folders[-1])
        elif part == ")":
            folders = folders[:-1] or folders
        elif command.startswith("cd "):
            folders[-1] = join_folder(folders[-1], command.removeprefix("cd "))
        elif command:
            yield folders[-1], command


def join_folder(folder: str, name: str) -> str:
    """Return a path below the project's top, which is ""."""
    path = os.path.normpath(os.path.join(folder, name.strip("'\"")))
    return "" if path == "." else path


def _find_scripts(root: ProjectFolder, folder: str, command: str) -> Iterator[tuple[str, Script]]:
    """Yield the scripts that one simple command runs directly, each with the folder in which it runs."""
    program = command.partition(" ")[0]
    if program not in RUNNERS and program not in _NODE_RUNNERS:
        path = join_folder(folder, program)
        text = root.read(path)
        # Programs in other languages, and the wrappers of Maven and Gradle, are too long to tell anything.
        is_shell_script = path.endswith(".sh") or re.match(r"#!.*sh\b", text)
        if text and is_shell_script and not path.endswith(("mvnw", "gradlew")):
            yield folder, Script(path, "", text)
        return
    option = _FOLDER_OPTION.search(command)
    places = [join_folder(folder, option[1]) if option else folder]
    if program in _NODE_RUNNERS and _ALL_MEMBERS.search(command):
        manifests = (name for name in root.enter(folder).files if name.endswith("/package.json"))
        places = sorted(join_folder(folder, os.path.dirname(name)) for name in manifests)
    for place in places:
        source, tasks = read_tasks(root.enter(place), program)
        for name in _list_called_tasks(command, tasks):
            yield place, Script(os.path.join(place, source), name, tasks[name])


def _list_called_tasks(command: str, tasks: dict[str, str]) -> list[str]:
    """Return the names among `tasks` that a runner's command starts.

    A bare `make` runs the first target. Node's installs run the `install` and `prepare` scripts, its runners accept
    patterns such as `test:*`, and each script brings its `pre` and `post` scripts with it.
    """
    program, *words = (word.strip("'\"").removeprefix("npm:") for word in command.partition(" -- ")[0].split())
    if _NODE_INSTALL.match(command):
        words = [] if "--ignore-scripts" in words else ["install", "prepare"]
    if program in RUNNERS:
        if not words and program == "make":
            return list(tasks)[:1]
        return [word for word in words if word in tasks]
    called = [name for word in words for name in ([word] if "*" not in word else tasks) if fnmatchcase(name, word)]
    with_hooks = (hook for name in called for hook in (f"pre{name}", name, f"post{name}"))
    return [name for name in with_hooks if name in tasks]
