"""Suggests a project's set-up and check: its package managers' installs, and its own test, lint and type commands.

CI never changes the suggestion. What it runs on every push is offered beside it, and the notes name the rest.
Nothing of the project's is run.
"""

import os
import re
import shlex
from collections.abc import Iterator
from itertools import groupby
lazy import shutil

from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.git.checks.steps import StepKind, classify_step, strip_wrappers
from sot_tui.git.working_copy.ci_files import ProjectStep, read_ci_steps
from sot_tui.git.working_copy.parts import ProjectPart, find_parts, list_uncovered_code
from sot_tui.git.working_copy.scripts import RUNNERS, list_programs, list_scripts, read_tasks
from sot_tui.git.working_copy.toolchains import LANGUAGES, ProjectFolder, SuggestedCommands
from sot_tui.git.working_copy.values import OptionalStep
from sot_tui.git.worktrees import join_names_with_limit

_MAX_PARTS = 8
_MAX_OPTIONAL_STEPS = 30
_SETUP_KINDS = (StepKind.INSTALL, StepKind.PREPARE)
_USUAL_TASKS = {
    # Never `install`, which usually writes outside the project.
    StepKind.INSTALL: ("setup", "deps", "bootstrap"),
    StepKind.LINT: ("lint",),
    StepKind.TYPES: ("typecheck", "type-check", "check-types", "mypy"),
    StepKind.TEST: ("test", "tests", "test:unit", "check"),
}
_INSTALLS_OUTSIDE = re.compile(
    r"\b(?:apt(?:-get)?|dnf|yum|brew|choco|conda|go|cargo|gem|pipx|uv (?:tool|python)|playwright)(?: -\S+)* install\b"
    r"|\b(?:sudo|apk add|rustup|corepack enable|yarn global|make install)(?!\S)|\|\s*(?:ba)?sh\b"
    r"|\b(?:npm|pnpm|bun|pip3?) (?:ci|i|install|add)\b[^\n;&|]* (?:-g|--global|--user|--break-system-packages)(?!\S)"
)
"""A command that installs outside the checkout, such as `apt-get install jq` or `npm install -g pnpm`."""
_PYTHON_INSTALL = re.compile(r"((?:uv )?pip3? install|uv sync|poetry install)(.*)")
"""Captures the installer and its arguments in a command such as `pip install -e .` or `uv sync --frozen`."""
_NOTHING_NEW = {"pip", "setuptools", "wheel", "uv", "poetry", "-U", "--upgrade", "--locked", "--frozen", "--dev"}
_PRE_COMMIT = ".pre-commit-config.yaml"


class SuggestedSetup(Record):
    """The suggested set-up and check commands, notes on what was left out, and further steps that the user can add."""

    setup: str
    check: str
    unchecked: str
    """Names the code that the check does not test."""
    notes: list[str]
    optional_steps: list[OptionalStep]


def suggest_setup(root: ProjectFolder) -> SuggestedSetup:
    """Build the suggestion from the project's files.

    The project's "own" steps, from its manifests and task runner, make up the set-up and the check. Any other step is
    only offered, unless the own steps already run it or it installs outside the worktree.
    """
    all_parts = find_parts(root)
    parts = all_parts[:_MAX_PARTS]
    tasks = list(_list_usual_tasks(root, parts))
    own = _list_own_steps(root, parts, [task for task in tasks if _is_ready(root, task, parts)])
    ci = read_ci_steps(root)
    others = [step for step in (*tasks, *ci.steps) if not _is_covered(root, step, own)]
    others += _list_pre_commit_steps(root, parts, [*own, *others])
    outside = [step for step in others if _installs_outside(root, step)]
    optional_steps = _list_optional_steps(root, parts, [step for step in others if step not in outside])
    unchecked = [f"{part.folder} (too many parts)" for part in all_parts[_MAX_PARTS:]]
    notes = [
        _format_note("Left out, since it installs outside the worktree", [step.command for step in outside]),
        _format_note("Left out, since it needs CI or runs only sometimes", ci.left_out),
        _format_note("Too many to offer", [step.command for step in optional_steps[_MAX_OPTIONAL_STEPS:]]),
        _format_note("Not read", ci.unread),
    ]
    return SuggestedSetup(
        _join_steps([step for step in own if step.kind in _SETUP_KINDS]),
        _join_steps([step for step in own if step.kind not in _SETUP_KINDS]),
        _format_note("Not checked", [*unchecked, *_list_unchecked(root, parts, own)]),
        notes,
        optional_steps[:_MAX_OPTIONAL_STEPS],
    )


def _format_note(label: str, items: list[str]) -> str:
    names = list(dict.fromkeys(sanitize_line(item, 70) for item in items))
    return f"{label}: {join_names_with_limit(names, 20)}" if names else ""


def _join_steps(steps: list[ProjectStep]) -> str:
    """Join steps into one shell command. Consecutive steps in a subfolder share a subshell that enters it."""
    groups = groupby(steps, lambda step: step.folder)
    commands = ((folder, " && ".join(step.command for step in members)) for folder, members in groups)
    return " && ".join(f"(cd {shlex.quote(folder)} && {text})" if folder else text for folder, text in commands)


def _expand_step(root: ProjectFolder, step: ProjectStep) -> str:
    """Return a step's command, with the text of all the scripts that it runs."""
    return "\n".join([step.command, *(script.text for script in list_scripts(root, step.command, step.folder))])


def _installs_outside(root: ProjectFolder, step: ProjectStep) -> bool:
    return bool(_INSTALLS_OUTSIDE.search(_expand_step(root, step)))


# -- the project's own commands ----------------------------------------------------------------------------------------


def _list_usual_tasks(root: ProjectFolder, parts: list[ProjectPart]) -> Iterator[ProjectStep]:
    """Yield each folder's first task of every kind, from its task runner or else its package.json."""
    node_parts = [part for part in parts if part.language == "JavaScript"]
    runners = [("", runner) for runner in RUNNERS]
    runners += [(part.folder, f"{part.commands.setup.split()[0]} run") for part in node_parts]
    found = set()
    for folder, runner in runners:
        source, tasks = read_tasks(root.enter(folder), runner)
        names = set(tasks)
        if runner not in RUNNERS:
            names -= {"test", "check"}  # the toolchain has the first, and only to make does the second mean tests
            if any(part.folder == folder and part.commands.check for part in node_parts):
                names -= set(_USUAL_TASKS[StepKind.TEST])
        for kind, usual in _USUAL_TASKS.items():
            name = next((name for name in usual if name in names), "")
            if name and (folder, kind) not in found:
                found.add((folder, kind))
                yield ProjectStep(os.path.join(folder, source), folder, f"{runner} {name}", kind)


def _is_ready(root: ProjectFolder, task: ProjectStep, parts: list[ProjectPart]) -> bool:
    """Return whether a runner's task can be suggested, which needs every program that it calls to be available.

    Many a Makefile calls tools that only its author has installed.
    """
    # A package manager installs into the worktree, but a task such as `bootstrap` may install anywhere.
    if task.kind is StepKind.INSTALL or _installs_outside(root, task):
        return False
    text = _expand_step(root, task)
    if re.search(r"\b[tn]ox\b", text):  # they would run every version of Python
        return False
    tools = {task.command.partition(" ")[0]} & {"just", "task"}
    for script in list_scripts(root, task.command, task.folder):
        if script.name and not script.source.endswith("package.json"):  # Node's scripts find what was installed
            tools |= list_programs(script.text)
    # A tool counts as installed if its name appears in an install command, a manifest or a lock file.
    installs = re.findall(r"install .*", text)
    for part in parts:
        folder = root.enter(part.folder)
        words = part.commands.setup.split()
        installs += (*words, *map(folder.read, (*words, "uv.lock", "poetry.lock", "setup.py", "setup.cfg")))
        if part.language == "Python":
            installs.append("python pip")
        installs.append(part.commands.check)
        keys = (("project",), ("dependency-groups",), ("tool", "poetry"))
        installs += (str(folder.read_table("pyproject.toml", *key)) for key in keys)
    installed = set(re.findall(r"[\w-]+", " ".join(installs)))
    return all(tool in installed or shutil.which(tool) for tool in tools)


def _list_own_steps(root: ProjectFolder, parts: list[ProjectPart], tasks: list[ProjectStep]) -> list[ProjectStep]:
    """List each part's install, the ready tasks, and the tests that no task runs, in the order of `StepKind`."""
    steps = [ProjectStep(part.manifest, part.folder, part.commands.setup, StepKind.INSTALL) for part in parts]
    tests = [
        ProjectStep(part.manifest, part.folder, part.commands.check, StepKind.TEST)
        for part in parts
        if not any(_runs_tests_of(root, task, part) for task in tasks)
    ]
    for index, task in enumerate(tasks):
        # `npm test` often runs the linter too.
        if not _is_covered(root, task, [*tasks[index + 1 :], *tests]):
            steps.append(task)
    return [step for kind in StepKind for step in (*steps, *tests) if step.kind is kind and step.command]


def _runs_tests_of(root: ProjectFolder, step: ProjectStep, part: ProjectPart) -> bool:
    """Guess whether a step runs a part's tests: it works in or names the part's folder, and names a test tool."""
    if step.kind is not StepKind.TEST:
        return False
    if part.language == "JavaScript" and part.commands.check:
        # Other programs run JavaScript too, so only a call of the manifest's own script replaces it.
        return _is_covered(root, step.replace(folder=part.folder, command=part.commands.check), [step])
    text = _expand_step(root, step)
    is_there = part.folder == step.folder or bool(part.folder and part.folder in text)
    return is_there and bool(re.search(rf"(?i)\b(?:{LANGUAGES[part.language].test_words})\b", text))


def _is_covered(root: ProjectFolder, step: ProjectStep, others: list[ProjectStep]) -> bool:
    """Return whether one of `others` makes `step` redundant.

    That is so if it is the same command, or if it runs all the scripts that `step` runs and `step` passes no options.
    """
    scripts = set(list_scripts(root, step.command, step.folder))
    has_options = " -" in step.command or "=" in step.command
    for other in others:
        if other.folder == step.folder and other.command == step.command:
            return True
        if scripts and not has_options and scripts <= set(list_scripts(root, other.command, other.folder)):
            return True
    return False


def _list_unchecked(root: ProjectFolder, parts: list[ProjectPart], steps: list[ProjectStep]) -> list[str]:
    """Name the parts without tests, and the code that belongs to no part and that no step tests."""

    def is_tested(part: ProjectPart) -> bool:
        return bool(part.commands.check) or any(_runs_tests_of(root, step, part) for step in steps)

    # Code without a manifest may still be tested by a task.
    languages = LANGUAGES.keys() - {part.language for part in parts}
    wholes = (ProjectPart("", name, "", SuggestedCommands()) for name in languages if LANGUAGES[name].test_words)
    untested = [f"{part.manifest} (no tests found)" for part in parts if not is_tested(part)]
    return [*untested, *list_uncovered_code(root, [*parts, *filter(is_tested, wholes)])]


# -- what the user can add ---------------------------------------------------------------------------------------------


def _list_pre_commit_steps(
    root: ProjectFolder, parts: list[ProjectPart], steps: list[ProjectStep]
) -> list[ProjectStep]:
    """Return the steps that run the project's pre-commit hooks, unless it has none or one of `steps` runs them."""
    if _PRE_COMMIT not in root.files or any("pre-commit run" in _expand_step(root, step) for step in steps):
        return []
    command = "pre-commit run -a"
    if "no-commit-to-branch" in root.read(_PRE_COMMIT):  # the check runs on the target branch, which that hook refuses
        command = f"SKIP=no-commit-to-branch {command}"
    run = ProjectStep(_PRE_COMMIT, "", command, StepKind.LINT)
    if any(part.language == "Python" and not part.folder for part in parts):
        return [ProjectStep(_PRE_COMMIT, "", "pip install pre-commit", StepKind.INSTALL), run]
    return [run]


def _list_optional_steps(root: ProjectFolder, parts: list[ProjectPart], steps: list[ProjectStep]) -> list[OptionalStep]:
    """Turn steps into offers that fit the project's environments, each with the scripts it runs, without duplicates."""
    optional_steps: dict[str, OptionalStep] = {}
    for step in steps:
        adapted = _adapt_to_environment(step, parts)
        if adapted:
            command = _join_steps([step.replace(command=adapted)])
            setting = "setup" if step.kind in _SETUP_KINDS else "check"
            scripts = tuple(script.describe() for script in list_scripts(root, command))
            optional_steps.setdefault(command, OptionalStep(command, setting, os.path.basename(step.source), scripts))
    return list(optional_steps.values())


def _adapt_to_environment(step: ProjectStep, parts: list[ProjectPart]) -> str:
    """Return the command for its part's Python environment, or "" for an install that adds nothing to the part's."""
    own = [part for part in parts if part.holds(step.folder)]
    python = next((part for part in reversed(own) if part.language == "Python"), None)
    command = strip_wrappers(step.command)
    install = _PYTHON_INSTALL.match(command)
    if install:
        return _adapt_python_install(install[1], install[2], step.folder, python)
    if classify_step(command) is StepKind.INSTALL:
        managers = [part.commands.setup.partition(" ")[0] for part in own if part.folder == step.folder]
        return "" if command.partition(" ")[0] in managers else step.command
    # Only the venv at the top is on PATH.
    is_in_inner_part = python and step.folder and python.folder == step.folder
    if is_in_inner_part and not re.search(r"(?:uv|poetry) run", step.command):
        return f'PATH="$PWD/.venv/bin:$PATH" {step.command}'
    return step.command


def _adapt_python_install(tool: str, arguments: str, folder: str, python: ProjectPart | None) -> str:
    """Rewrite a Python install from CI to go into the part's own venv. Return "" if the set-up already covers it."""
    words = [word for word in arguments.split() if word != "--system"]
    known = python.commands.setup if python else ""
    if ("pip" in tool or tool in known) and set(words) <= {*_NOTHING_NEW, *known.split()}:
        return ""
    # Without `--inexact`, uv would remove what the set-up has installed.
    if tool == "uv sync":
        tool = "uv sync --inexact"
    elif tool == "poetry install":
        tool = f"POETRY_VIRTUALENVS_IN_PROJECT=1 {tool}"
    elif python and python.folder == folder:
        tool = python.commands.install
    else:
        tool = "python3 -m venv .venv && .venv/bin/pip install -q"
    return " ".join((tool, *words))
