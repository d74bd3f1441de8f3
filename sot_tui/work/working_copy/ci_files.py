"""Reads the steps of a project's GitHub workflows and GitLab pipeline. Nothing is run, and all text is untrusted."""

from __future__ import annotations

import os
import re

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work.checks.steps import SIMPLE_COMMAND, StepKind, classify_step

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

    from sot_tui.work.working_copy.toolchains import ProjectFolder

CHECK_KINDS = (StepKind.LINT, StepKind.TYPES, StepKind.TEST)
_WORKFLOW, _PIPELINE = re.compile(r"\.github/workflows/[^/]+\.ya?ml"), ".gitlab-ci.yml"
_SPECIAL = re.compile(
    r"(?i)(?<![a-z])(?:release|publish|deploy|docs?|nightly|beta|min(?:imum|imal)?|oldest|lowest|msrv|miri|wasm|pypy"
    r"|e2e|bench\w*|fuzz\w*|windows|macos|cross|downstream)(?![a-z])"
)
"""Jobs that need another platform or other versions, or that do more than check."""
_CHECK_WORD = re.compile(r"lint|(?<!la)test|[tn]ox|ruff")
_MAY_FAIL = ("continue-on-error", "allow_failure")
_ROUTINE_ACTION = re.compile(r"(?i)actions/|setup|cache|toolchain|install|upload|codecov|coveralls|harden")
_ROUTINE_COMMAND = re.compile(r"(?:echo|set|ls|pwd|env|which|source|\.)(?:\s|$)|.* (?:--version|-V|version)$")
_CONTROL_FLOW = re.compile(r"(?m)^\s*(?:if|for|while|case|until|pushd|export)\s|<<")
_CARRIED_VARIABLE = re.compile(r"(?:DJANGO_SETTINGS_MODULE|(?:NODE|APP|FLASK)_ENV|TZ|CGO_ENABLED)=[\w./-]+")
"""Others could lead to a service of the user's."""


class ProjectStep(NamedTuple):
    source: str
    """The file that has it."""
    folder: str
    command: str
    kind: StepKind | None
    is_usable: bool = True
    """False if it depends on what only CI has, such as its variables."""


def read_ci_steps(root: ProjectFolder) -> list[ProjectStep]:
    """List the steps of the jobs that check a push or a pull request."""
    steps = []
    for source in sorted(name for name in root.files if name == _PIPELINE or _WORKFLOW.fullmatch(name)):
        if not (settings := root.read_table(source)):
            steps.append(ProjectStep(source, "", f"{source}, which could not be read", None))
        for name, job in _list_jobs(source, settings):
            found = list(_read_job(source, settings, job))
            has_checks = any(step.kind in CHECK_KINDS or _CHECK_WORD.search(step.command) for step in found)
            if not (has_checks or _CHECK_WORD.match(name)):
                continue
            is_special = _SPECIAL.search(f"{os.path.basename(source)} {name} {_get_text(job, 'runs-on')}")
            if is_special or "services" in job or "true" in {_get_text(job, key) for key in _MAY_FAIL}:
                found = [ProjectStep(source, "", f"the job {name} in {os.path.basename(source)}", None)]
            steps += (_name_shell(root, step) for step in found)
    return steps


def _name_shell(root: ProjectFolder, step: ProjectStep) -> ProjectStep:
    """CI gives a script without `#!` to bash, but our commands run in sh."""
    script = root.read(os.path.normpath(os.path.join(step.folder, step.command.partition(" ")[0])))
    return step._replace(command=f"bash {step.command}") if script and not script.startswith("#!") else step


def _get_table(table: object, *keys: str) -> dict[str, Any]:
    for key in keys:
        table = table.get(key) if isinstance(table, dict) else None
    return table if isinstance(table, dict) else {}


def _get_text(table: object, key: str) -> str:
    return value if isinstance(value := _get_table(table).get(key), str) else ""


def _get_list(table: object, key: str) -> list[Any]:
    value = _get_table(table).get(key) or []
    return [value] if isinstance(value, str) else list(value)


def _list_jobs(source: str, settings: dict[str, Any]) -> Iterator[tuple[str, dict[str, Any]]]:
    if source != _PIPELINE:
        if any(event in _get_list(settings, "on") for event in ("push", "pull_request", "workflow_call")):
            yield from ((name, _get_table(job)) for name, job in _get_table(settings, "jobs").items())
        return
    for name, job in settings.items():
        if not name.startswith(".") and (script := _get_list(job, "script")):
            before = (_get_list(table, "before_script") for table in (job, settings.get("default"), settings))
            lines = [line for line in (*next(filter(None, before), ()), *script) if isinstance(line, str)]
            yield name, {**job, "steps": [{"run": "\n".join(lines)}]}


def _read_job(source: str, settings: dict[str, Any], job: dict[str, Any]) -> Iterator[ProjectStep]:
    defaults = _get_table(settings, "defaults", "run") | _get_table(job, "defaults", "run")
    for step in map(_get_table, _get_list(job, "steps") or [job]):  # a job may be just another workflow
        if (action := _get_text(step, "uses")) and not _ROUTINE_ACTION.search(action):
            yield ProjectStep(source, "", action.partition("@")[0], None)
        folder = _get_text(defaults | step, "working-directory")
        script = re.sub(r" (?:--python|-p)[ =]\S*\$\{\{.*?\}\}\S*|\\\n", " ", _get_text(step, "run")).strip()
        is_optional = _get_text(step, _MAY_FAIL[0]) == "true" or re.search(
            r"(?i)== *.(?:win|mac)", _get_text(step, "if")
        )
        if is_optional or _CONTROL_FLOW.search(script):
            yield ProjectStep(source, "", _get_text(step, "name") or script.partition("\n")[0], None)
            continue
        variables = _get_table(settings, "env") | _get_table(job, "env") | _get_table(step, "env")
        pairs = filter(_CARRIED_VARIABLE.fullmatch, (f"{name}={_get_text(variables, name)}" for name in variables))
        yield from _read_script(source, folder, script, "".join(f"{pair} " for pair in pairs))


def _read_script(source: str, folder: str, script: str, variables: str) -> Iterator[ProjectStep]:
    for line in re.sub(r"(?m)(?:^|[ \t])#.*", "", script).split("\n"):
        is_literal = not re.search(r"[$`|(]|(?<!&)&(?!&)|\s\d?[<>]", line)
        for command in map(str.strip, SIMPLE_COMMAND.findall(line) if is_literal else [line]):
            if command.startswith("cd "):
                folder = os.path.join(folder, command[3:].strip("'\""))
            elif command and not _ROUTINE_COMMAND.match(command):
                kind, place = classify_step(command), os.path.normpath(folder)
                prefix = variables * (kind is StepKind.TEST)
                yield ProjectStep(source, "" if place == "." else place, prefix + command, kind, is_literal)
