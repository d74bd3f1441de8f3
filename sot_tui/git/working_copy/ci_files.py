"""Reads the steps of a project's GitHub workflows and GitLab pipeline. Nothing is run, and all text is untrusted."""

import os
import re
from collections.abc import Iterator
from typing import Any

from sot_tui.base.records import Record
from sot_tui.git.checks.steps import SIMPLE_COMMAND, StepKind, classify_step
from sot_tui.git.working_copy.scripts import join_folder
lazy from sot_tui.git.working_copy.toolchains import ProjectFolder

_WORKFLOW = re.compile(r"\.github/workflows/[^/]+\.ya?ml")
"""A GitHub Actions workflow, such as `.github/workflows/ci.yml`."""
_PIPELINE = ".gitlab-ci.yml"
_OTHER_CI = re.compile(
    r"\.(?:circleci|buildkite|woodpecker|(?:gitea|forgejo)/workflows)/[^/]+\.ya?ml|Jenkinsfile"
    r"|\.?(?:travis|drone|woodpecker|appveyor|cirrus|azure-pipelines|bitbucket-pipelines)\.ya?ml"
)
"""The file of a CI service whose steps are not read, such as `.circleci/config.yml` or `Jenkinsfile`."""
_CONDITIONS = ("if", "when", "rules", "only", "except", "extends")
"""The keys by which a job or step runs only sometimes. `extends` may inherit any of the others."""
_ALWAYS = re.compile(r"(?:\$\{\{)? *(?:always(?:\(\))?|on_success|success\(\)|! ?cancelled\(\)) *(?:\}\})?")
"""A condition that holds in every successful run, such as `${{ always() }}` or `on_success`."""
_CI_ONLY = ("services", "environment", "secrets")
_MAY_FAIL = ("continue-on-error", "allow_failure")
_ROUTINE_ACTION = re.compile(r"(?i)actions/|setup|cache|toolchain|install|upload|codecov|coveralls|harden")
"""An action that prepares or reports and checks nothing, such as `actions/checkout@v4`."""
_ROUTINE_COMMAND = re.compile(r"(?:echo|set|ls|pwd|env|which|source|\.)(?:\s|$)|.* (?:--version|-V|version)$")
"""A command that checks nothing, such as `echo done` or `node --version`."""
_CONTROL_FLOW = re.compile(r"(?m)^\s*(?:if|for|while|case|until|pushd|export)\s|<<")
"""A sign that a script's lines cannot run separately, such as `if [ -f x ]`, `export CI=1` or `<<EOF`."""
_NOT_LITERAL = re.compile(r"[$`|(]|(?<!&)&(?!&)|\s\d?[<>]")
"""Shell syntax beyond plain commands, such as `$HOME`, `a | b` or `a > log`."""
_CARRIED_VARIABLE = re.compile(r"(?:DJANGO_SETTINGS_MODULE|(?:NODE|APP|FLASK)_ENV|TZ|CGO_ENABLED)=[\w./-]+")
"""The CI variables that are copied into a test command. Any other could point at one of the user's services."""


class ProjectStep(Record):
    """A command from the project's files, with the folder in which it runs and what it is for, if that is known."""

    source: str
    """The file in which the command was found."""
    folder: str
    command: str
    kind: StepKind | None


class CiSteps(Record):
    """What was found in the CI files. `unread` names the files, includes and actions that could not be interpreted."""

    steps: list[ProjectStep]
    """The commands that run on every push, and need nothing that only CI has."""
    left_out: list[str]
    """The names of the other workflows, jobs and steps."""
    unread: list[str]


def read_ci_steps(root: ProjectFolder) -> CiSteps:
    """Sort a project's CI steps into those that can be offered, those left out, and those not understood."""
    found = CiSteps([], [], sorted(filter(_OTHER_CI.fullmatch, root.files)))
    sources = sorted(name for name in root.files if name == _PIPELINE or _WORKFLOW.fullmatch(name))
    workflows = {source: root.read_table(source) for source in sources}
    on_every_push = {source for source, settings in workflows.items() if _runs_on_every_push(source, settings)}
    # A reusable workflow also runs on every push if one of these calls it.
    for source in sorted(on_every_push):
        jobs = (job for _, job in _list_jobs(source, workflows[source]) if _runs_anywhere(job))
        on_every_push.update(_get_text(job, "uses").removeprefix("./") for job in jobs)
    for source, settings in workflows.items():
        if not settings:
            found.unread.append(source)
        elif source in on_every_push:
            _read_workflow(root, source, settings, found)
        else:
            found.left_out.append(os.path.basename(source))
    return found


def _get_table(table: object, *keys: str) -> dict[str, Any]:
    for key in keys:
        table = table.get(key) if isinstance(table, dict) else None
    return table if isinstance(table, dict) else {}


def _get_text(table: object, key: str) -> str:
    value = _get_table(table).get(key)
    return value if isinstance(value, str) else ""


def _get_list(table: object, key: str) -> list[Any]:
    value = _get_table(table).get(key) or []
    return [value] if isinstance(value, str) else list(value)


def _runs_on_every_push(source: str, settings: dict[str, Any]) -> bool:
    """Return whether a workflow runs for a task's branch. One that runs only for main or for tags may well deploy."""
    if source == _PIPELINE:
        return True
    events = _get_list(settings, "on")
    if "pull_request" in events:
        types = _get_list(_get_table(settings, "on", "pull_request"), "types")
        if not types or "synchronize" in types:
            return True
    push = _get_table(settings, "on", "push")
    if "push" not in events:
        return False
    if "branches" in push:
        return any(pattern in ("*", "**") for pattern in _get_list(push, "branches"))
    return "tags" not in push or "branches-ignore" in push


def _runs_anywhere(table: dict[str, Any]) -> bool:
    """Return whether a job or step always runs and must pass, and needs no service, secret or other system."""
    if any(key in table and not _ALWAYS.fullmatch(_get_text(table, key)) for key in _CONDITIONS):
        return False
    if any(key in table for key in _CI_ONLY) or "true" in {_get_text(table, key) for key in _MAY_FAIL}:
        return False
    if any("download-artifact" in _get_text(step, "uses") for step in _get_list(table, "steps")):
        return False  # it works on another job's files, not on a checkout
    has_secret = any(isinstance(value, str) and "secrets." in value for value in _get_table(table, "env").values())
    return not has_secret and not _get_text(table, "runs-on").lower().startswith(("windows", "macos"))


def _list_jobs(source: str, settings: dict[str, Any]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield each job with its name. A GitLab job is given the shape of a GitHub job with a single step."""
    if source != _PIPELINE:
        yield from ((name, _get_table(job)) for name, job in _get_table(settings, "jobs").items())
        return
    for name, job in settings.items():
        # GitLab keeps jobs beside its other settings. A name with a leading dot is only a template.
        if not name.startswith(".") and any(key in _get_table(job) for key in ("script", "extends", "trigger")):
            before = (_get_list(table, "before_script") for table in (job, settings.get("default"), settings))
            lines = [*next(filter(None, before), ()), *_get_list(job, "script")]
            yield name, {**job, "steps": [{"run": "\n".join(line for line in lines if isinstance(line, str))}]}


def _read_workflow(root: ProjectFolder, source: str, settings: dict[str, Any], found: CiSteps) -> None:
    """Add the steps of one workflow to `found`.

    A script with control flow is left out whole, because its lines mean nothing one by one. Routine actions, such as a
    checkout or a cache, are skipped silently. Any other outside action is reported as unread.
    """
    if source == _PIPELINE and "include" in settings:
        found.unread.append(f"what {source} includes")
    for name, job in _list_jobs(source, settings):
        if not _runs_anywhere(job):
            found.left_out.append(f"the job {name} in {os.path.basename(source)}")
            continue
        for step in map(_get_table, _get_list(job, "steps") or [job]):  # a job may be just another workflow
            action = _get_text(step, "uses").partition("@")[0]
            is_ours = action.removeprefix("./") in root.files
            if action and not is_ours and not _ROUTINE_ACTION.search(action):
                found.unread.append(action)
            # The matrix's choice of a Python version does not matter here.
            script = re.sub(r" (?:--python|-p)[ =]\S*\$\{\{.*?\}\}\S*|\\\n", " ", _get_text(step, "run")).strip()
            if script and (_CONTROL_FLOW.search(script) or not _runs_anywhere(step)):
                found.left_out.append(_get_text(step, "name") or script.partition("\n")[0])
                continue
            defaults = _get_table(settings, "defaults", "run") | _get_table(job, "defaults", "run")
            folder = join_folder("", _get_text(defaults | step, "working-directory"))
            variables = _get_table(settings, "env") | _get_table(job, "env") | _get_table(step, "env")
            _read_script(root, ProjectStep(source, folder, script, None), variables, found)


def _read_script(root: ProjectFolder, script: ProjectStep, variables: dict[str, Any], found: CiSteps) -> None:
    """Split one step's script into simple commands, follow its `cd`s, and add the commands to `found`.

    A command is left out if it has a variable, pipe or redirection, or if its folder has none of the project's files.
    """
    folder = script.folder
    carried = list(filter(_CARRIED_VARIABLE.fullmatch, (f"{name}={_get_text(variables, name)}" for name in variables)))
    for line in re.sub(r"(?m)(?:^|[ \t])#.*", "", script.command).split("\n"):
        is_literal = not _NOT_LITERAL.search(line)
        for command in map(str.strip, SIMPLE_COMMAND.findall(line) if is_literal else [line]):
            if command.startswith("cd "):
                folder = join_folder(folder, command.removeprefix("cd "))
            elif not command or _ROUTINE_COMMAND.match(command):
                continue
            elif is_literal and root.enter(folder).files:
                kind = classify_step(command)
                words = [*(carried if kind is StepKind.TEST else ()), _name_shell(root, folder, command)]
                found.steps.append(ProjectStep(script.source, folder, " ".join(words), kind))
            else:
                found.left_out.append(command)


def _name_shell(root: ProjectFolder, folder: str, command: str) -> str:
    """Put `bash` before a script without `#!`. CI gives such a script to bash, but our commands run in sh."""
    text = root.read(join_folder(folder, command.partition(" ")[0]))
    return f"bash {command}" if text and not text.startswith("#!") else command
