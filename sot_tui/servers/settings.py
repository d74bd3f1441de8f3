"""The git settings that travel with a branch: home lists them, and the copy takes them over."""

import os

from sot_tui.git import copies, project as projects, runner
from sot_tui.git.copies import ProjectCopy
from sot_tui.git.merges import plan as plans

_SENT_SETTINGS = (
    "user.name",
    "user.email",
    "merge.ff",
    "sot-tui.copy",
    "sot-tui.setup",
    "sot-tui.check",
    "sot-tui.teardown",
    "sot-tui.method",
    "sot-tui.made",
    "sot-tui.untested",
)


def list_settings(project: str) -> tuple[tuple[str, str], ...]:
    config = projects.read_git_config(project)
    settings = {key: value for key, value in config if key in _SENT_SETTINGS}
    if "sot-tui.made" in settings:  # the only one that may be given several times
        settings["sot-tui.made"] = " ".join(projects.parse_project_settings(config).generated)
    if settings.get("sot-tui.method", "").strip().lower() == plans.PULL_REQUEST:  # the server has no forge
        del settings["sot-tui.method"]
    return tuple(settings.items())


def apply_settings(folder: str, copy: ProjectCopy, sent: dict[str, str]) -> None:
    """Take over home's git settings, except those that the user has changed here. This approves no command."""
    for key, value in sent.items():
        current = _read_setting(folder, key)
        if current != value and not _is_edit(current, copy, key):
            runner.read_git(folder, "config", "--local", "--replace-all", "--", key, value)
    if sent != copy.settings:
        copies.write_copy(f"{folder}/.git", copy.replace(settings=sent))


def was_edited_in_copy(folder: str, copy: ProjectCopy, key: str) -> bool:
    return _is_edit(_read_setting(folder, key), copy, key)


def _read_setting(folder: str, key: str) -> str | None:
    present = runner.run_git(folder, "config", "--local", "--get", "--", key)
    return os.fsdecode(present.out).removesuffix("\n") if present.ok else None


def _is_edit(current: str | None, copy: ProjectCopy, key: str) -> bool:
    return current not in (None, copy.settings.get(key))
