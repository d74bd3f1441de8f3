"""Proposes a project's set-up and check from its manifests, CI, task runner and pre-commit settings.

Only recognised kinds of step are taken, and the notes name the rest. Nothing of the project's is run.
"""

from __future__ import annotations

import os
import re
import shlex
from itertools import groupby

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize_line
from sot_tui.work import git
from sot_tui.work.checks.steps import StepKind, classify_step, list_task_names, strip_wrappers
from sot_tui.work.working_copy.ci_files import CHECK_KINDS, ProjectStep, read_ci_steps
from sot_tui.work.working_copy.toolchains import LANGUAGES, TOOLCHAINS, ProjectFolder, ProposedCommands
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from collections.abc import Iterator

_MAX_PARTS = 8
_NOT_PARTS = re.compile(
    r"(?:^|/)(?:[._][^/]*|docs?|examples?|samples?|demos?|tests?|testdata|fixtures?|templates?|bench\w*|fuzz|vendor"
    r"|third_party|node_modules)/"
)
_RUNNERS = {
    "make": ("GNUmakefile", "Makefile", "makefile"),
    "just": ("justfile", "Justfile", ".justfile"),
    "task": ("Taskfile.yml", "Taskfile.yaml"),
}
_USUAL_TASKS = {
    # Never `install`, which usually writes outside the project.
    StepKind.INSTALL: ("setup", "deps", "bootstrap"),
    StepKind.LINT: ("lint",),
    StepKind.TYPES: ("typecheck", "type-check", "check-types", "mypy"),
    StepKind.TEST: ("test", "tests", "check"),
}
_REACHES_OUT = re.compile(
    r"\b(?:sudo|docker|podman|kubectl|terraform|ssh|curl|wget|twine|git (?:push|commit|tag))\s|\b(?:publish|deploy)\b"
    r"|\s(?:-g|--global|--user|--watch)(?!\S)|\brm -\w+ +[\"']?(?:[~/]|\$\{?HOME)"
)
_NOTHING_NEW = {
    "pip",
    "setuptools",
    "wheel",
    "uv",
    "poetry",
    "-U",
    "--upgrade",
    "--locked",
    "--frozen",
    "--dev",
    "install",
}
_OPTIONAL_TOOLS = {"uv", "uvx", "just", "task", "golangci-lint", "staticcheck", "shellcheck"}
"""No set-up installs them, and the manifests give a check without them."""
_PYTHON_TOOL = re.compile(r"(?m)(?:^|&&|;| -m)[\s@-]*([tn]ox|ruff|flake8|black|isort|pylint|mypy|pyright)(?!\S)")
_OWN_ENVIRONMENT = ".venv/bin/"
_PRE_COMMIT = ".pre-commit-config.yaml"


class Proposal(NamedTuple):
    setup: str
    check: str
    notes: list[str]


class _Part(NamedTuple):
    """A folder with a manifest of one language."""

    folder: str
    language: str
    manifest: str
    commands: ProposedCommands

    def holds(self, path: str) -> bool:
        return not self.folder or f"{path}/".startswith(f"{self.folder}/")


def propose_commands(top: str) -> Proposal:
    """Raises RefusedError if git fails."""
    root = ProjectFolder(top, frozenset(git.read_nul_separated_output(top, "ls-files", "-z")))
    parts, found = _find_parts(root), read_ci_steps(root)
    parts, unchecked = parts[:_MAX_PARTS], [f"{part.folder} (too many parts)" for part in parts[_MAX_PARTS:]]
    in_ci = {step.kind for step in found if _is_taken(root, step)}
    tasks = [step for step in _list_runner_steps(root, parts) if step.kind not in in_ci]
    found += [step._replace(is_usable=_has_python_tools(root, step, parts, found)) for step in tasks]
    found += _list_pre_commit_steps(root, parts, found)
    taken = [step for step in found if _is_taken(root, step)]
    steps = [ProjectStep(part.manifest, part.folder, part.commands.setup, StepKind.INSTALL) for part in parts]
    runs_tox = any(re.search(r"\b[tn]ox\b", step.command) for step in taken if step.kind in CHECK_KINDS)
    wanted = (step for step in taken if runs_tox or not re.search(r"install.* [tn]ox\b", step.command))
    steps += (_adapt_to_environment(step, parts) for step in wanted)
    for part in parts:
        if not any(_runs_tests_of(root, step, part) for step in taken):
            steps.append(ProjectStep(part.manifest, part.folder, part.commands.check, StepKind.TEST))
            if not part.commands.check:
                unchecked.append(f"{part.manifest} (no tests found)")
    unique = {(step.folder, step.command.partition(" -- ")[0]): step for step in reversed(steps) if step.command}
    steps = [step for kind in StepKind for step in reversed(unique.values()) if step.kind is kind]
    notes = [
        _format_note("Not checked", [*unchecked, *_list_other_languages(root, parts, taken)]),
        _format_note("Left out", [step.command for step in found if step not in taken]),
        *(
            _format_note(f"From {source}", [step.command for step in steps if step.source == source])
            for source in dict.fromkeys(step.source for step in steps)
        ),
    ]
    return Proposal(
        _join_steps([step for step in steps if step.kind not in CHECK_KINDS]),
        _join_steps([step for step in steps if step.kind in CHECK_KINDS]),
        notes,
    )


def _format_note(label: str, items: list[str]) -> str:
    names = list(dict.fromkeys(sanitize_line(item, 70) for item in items))
    return f"{sanitize_line(label)}: {join_names_with_limit(names, 20)}" if names else ""


def _join_steps(steps: list[ProjectStep]) -> str:
    groups = groupby(steps, lambda step: step.folder)
    commands = ((folder, " && ".join(step.command for step in members)) for folder, members in groups)
    return " && ".join(f"(cd {shlex.quote(folder)} && {text})" if folder else text for folder, text in commands)


def _find_parts(root: ProjectFolder) -> list[_Part]:
    """List the folders with a manifest, outermost first, except a workspace's members and inner ones without tests."""
    markers = {name for tool in TOOLCHAINS for name in tool.markers}
    manifests = (name for name in root.files if os.path.basename(name) in markers and not _NOT_PARTS.search(name))
    parts: list[_Part] = []
    for path in sorted(set(map(os.path.dirname, manifests)), key=lambda path: (path.count("/"), path)):
        covered = {part.language for part in parts if part.holds(path) and part.commands.covers_members}
        for tool in TOOLCHAINS:
            names = [name for marker in tool.markers if (name := os.path.join(path, marker)) in root.files]
            if names and tool.language not in covered:
                covered.add(tool.language)
                commands = tool.propose(root.enter(path))
                if commands.check or not any(part.language == tool.language and part.holds(path) for part in parts):
                    parts.append(_share_environment(root, _Part(path, tool.language, names[0], commands), parts))
    return parts


def _share_environment(root: ProjectFolder, inner: _Part, parts: list[_Part]) -> _Part:
    """Install a Python package in the environment of the outer one that needs it, where pip puts a released copy."""
    name = root.enter(inner.folder).read_table("pyproject.toml", "project").get("name")
    setup, check, _, install = inner.commands
    if not (isinstance(name, str) and install.startswith(_OWN_ENVIRONMENT)):
        return inner
    for outer in (part for part in parts if part.holds(inner.folder)):
        needed = str(root.enter(outer.folder).read_table("pyproject.toml", "project").get("dependencies"))
        names = re.findall(r"'([\w.-]+)", needed.replace("_", "-").lower())
        if outer.commands.install == install and name.replace("_", "-").lower() in names:
            shared = f"{os.path.relpath(outer.folder or '.', inner.folder)}/{_OWN_ENVIRONMENT}"
            texts = (setup.partition(" && ")[2], check, install)
            setup, check, install = (text.replace(_OWN_ENVIRONMENT, shared, 1) for text in texts)
            return inner._replace(commands=ProposedCommands(setup, check, install=install))
    return inner


def _list_other_languages(root: ProjectFolder, parts: list[_Part], taken: list[ProjectStep]) -> list[str]:
    """Name the code that no part covers, by its language and its folder. Without a manifest, a step may cover it."""
    for name in LANGUAGES.keys() - {part.language for part in parts}:
        whole = _Part("", name, "", ProposedCommands())
        if LANGUAGES[name].test_words and any(_runs_tests_of(root, step, whole) for step in taken):
            parts = [*parts, whole]
    languages = {suffix: name for name, language in LANGUAGES.items() for suffix in language.suffixes.split()}
    folders: dict[str, list[str]] = {}
    for name in root.files:
        language = languages.get(name.rpartition(".")[2])
        is_covered = not language or any(part.language == language and part.holds(name) for part in parts)
        if language and not is_covered and not _NOT_PARTS.search(name):
            folders.setdefault(language, []).append(os.path.dirname(name))
    return [f"{language} in {os.path.commonpath(paths) or '.'}" for language, paths in sorted(folders.items())]


def _read_tasks(folder: ProjectFolder, runner: str) -> tuple[str, dict[str, str]]:
    """Return the file with a runner's tasks, and the text of each. Any other runner is Node's."""
    source = next((name for name in _RUNNERS.get(runner, ("package.json",)) if name in folder.files), "")
    if runner in {"make", "just", "task"}:
        indent = "  " * (runner == "task")
        rules = re.findall(
            rf"(?m)^{indent}@?(\w[\w ./-]*)[^:=\n]*:(?!=)(.*(?:\n(?:{indent}[ \t].*)?$)*)", folder.read(source)
        )
        return source, {name: text for names, text in rules for name in names.split()}
    scripts = folder.read_table("package.json", "scripts")
    return source, {name: text for name, text in scripts.items() if isinstance(text, str)}


def _expand_step(root: ProjectFolder, step: ProjectStep) -> str:
    """Return a step's command, with the text of the script or the tasks that it runs."""
    folder, program = root.enter(step.folder), strip_wrappers(step.command).partition(" ")[0]
    tasks, names = _read_tasks(folder, program)[1], list_task_names(step.command)
    texts = [step.command, folder.read(os.path.normpath(program)) if names else ""]
    for name in names:  # it grows meanwhile
        texts.append(text := tasks.pop(name, "") + " " + tasks.pop(f"pre{name}", ""))
        names += [word for word in re.findall(r"[\w:./-]+", text) if word in tasks]
    return "\n".join(texts)


def _is_taken(root: ProjectFolder, step: ProjectStep) -> bool:
    import shutil  # noqa: PLC0415  (slow to import)

    folder, launcher = root.enter(step.folder), step.command.partition(" ")[0]
    is_built_package = step.kind is StepKind.INSTALL and re.search(r"\*|dist/", step.command)
    is_missing = launcher in _OPTIONAL_TOOLS and "uv.lock" not in folder.files and not shutil.which(launcher)
    if not (step.kind and step.is_usable and folder.files) or is_built_package or is_missing:
        return False
    return not _REACHES_OUT.search(_expand_step(root, step))


def _list_runner_steps(root: ProjectFolder, parts: list[_Part]) -> Iterator[ProjectStep]:
    runners = [("", runner) for runner in _RUNNERS]
    runners += [
        (part.folder, f"{part.commands.setup.split()[0]} run") for part in parts if part.language == "JavaScript"
    ]
    done = set()
    for folder, runner in runners:
        source, tasks = _read_tasks(root.enter(folder), runner)
        for kind, names in _USUAL_TASKS.items():
            name = next((name for name in names if name in tasks), "")
            is_in_manifest = (
                bool(parts) if kind is StepKind.INSTALL else kind is StepKind.TEST and runner not in _RUNNERS
            )
            if name and not is_in_manifest and (folder, kind) not in done:
                done.add((folder, kind))
                yield ProjectStep(os.path.join(folder, source), folder, f"{runner} {name}", kind)


def _has_python_tools(root: ProjectFolder, task: ProjectStep, parts: list[_Part], in_ci: list[ProjectStep]) -> bool:
    """Return whether a task finds its tools. Many a Makefile calls some that only its author has installed."""
    import shutil  # noqa: PLC0415  (slow to import)

    text = _expand_step(root, task)
    tools = set(_PYTHON_TOOL.findall(text))
    if tools & {"tox", "nox"}:  # they would run every version of Python
        return False
    installs = [step.command for step in in_ci if step.kind is StepKind.INSTALL] + re.findall(r"install .*", text)
    for part in parts:
        folder, words = root.enter(part.folder), part.commands.setup.split()
        installs += (*words, *map(folder.read, (*words, "uv.lock", "poetry.lock", "setup.py", "setup.cfg")))
        keys = (("project",), ("dependency-groups",), ("tool", "poetry"))
        installs += (str(folder.read_table("pyproject.toml", *key)) for key in keys)
    return all(shutil.which(tool) or any(tool in install for install in installs) for tool in tools)


def _list_pre_commit_steps(root: ProjectFolder, parts: list[_Part], others: list[ProjectStep]) -> list[ProjectStep]:
    import shutil  # noqa: PLC0415  (slow to import)

    others = [step for step in others if step.kind is StepKind.LINT and _is_taken(root, step)]
    if _PRE_COMMIT not in root.files or any("pre-commit" in _expand_step(root, step) for step in others):
        return []
    # The check runs on the target branch, which that hook refuses.
    command = "SKIP=no-commit-to-branch " * ("no-commit-to-branch" in root.read(_PRE_COMMIT)) + "pre-commit run -a"
    step = ProjectStep(_PRE_COMMIT, "", command, StepKind.LINT)
    if any(part.language == "Python" and not part.folder for part in parts):
        return [ProjectStep(_PRE_COMMIT, "", "pip install pre-commit", StepKind.INSTALL), step]
    return [step._replace(is_usable=bool(shutil.which("pre-commit")))]


def _runs_tests_of(root: ProjectFolder, step: ProjectStep, part: _Part) -> bool:
    text = _expand_step(root, step) if step.kind is StepKind.TEST else ""
    own = ProjectStep(part.manifest, part.folder, part.commands.check, StepKind.TEST)
    if text and step.folder == part.folder and step.command in map(str.strip, _expand_step(root, own).split("\n")):
        return True  # the manifest's script only calls this step
    is_there = part.folder == step.folder or bool(part.folder and part.folder in text)
    return is_there and bool(re.search(rf"(?i)\b(?:{LANGUAGES[part.language].test_words})\b", text))


def _adapt_to_environment(step: ProjectStep, parts: list[_Part]) -> ProjectStep:
    """Make a step use its part's own Python environment. An install that adds nothing to the part's is emptied."""
    own = [part for part in parts if part.holds(step.folder)]
    python = next((part for part in reversed(own) if part.language == "Python"), None)
    match = re.match(r"((?:uv )?pip3? install|uv sync|poetry install)(.*)", strip_wrappers(step.command))
    if not match:
        if step.kind is StepKind.INSTALL and classify_step(step.command):
            tool = strip_wrappers(step.command).split()[0]
            return step._replace(command="") if any(part.commands.setup.startswith(tool) for part in own) else step
        needs_path = python and python.folder == step.folder != "" and not re.search(r"(?:uv|poetry) run", step.command)
        return step._replace(command=f'PATH="$PWD/.venv/bin:$PATH" {step.command}') if needs_path else step
    tool, words = match[1], [word for word in match[2].split() if word != "--system"]
    known = python.commands.setup if python else ""
    if ("pip" in tool or tool in known) and set(words) <= {*_NOTHING_NEW, *known.split()}:
        return step._replace(command="")
    if "pip" not in tool:
        tool = "uv sync --inexact" if tool == "uv sync" else f"POETRY_VIRTUALENVS_IN_PROJECT=1 {tool}"
    elif python and python.folder == step.folder:
        tool = python.commands.install
    else:
        tool = "python3 -m venv .venv && .venv/bin/pip install -q"
    return step._replace(command=" ".join((tool, *words)))
