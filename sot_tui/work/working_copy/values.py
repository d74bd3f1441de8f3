"""The question about a project and its answer, as they are sent between a dashboard and the engine."""

from __future__ import annotations

from sot_tui.base.light_typing import NamedTuple


class ProjectRecipe(NamedTuple):
    """How a project's worktrees are prepared, checked and taken down. Each field is the git setting `sot-tui.NAME`."""

    copy: str = ""
    setup: str = ""
    check: str = ""
    teardown: str = ""


class ProjectQuestion(NamedTuple):
    """A project's settings, and the same with proposals for those that are missing. All text is untrusted."""

    folder: str
    current: ProjectRecipe
    proposed: ProjectRecipe
    is_new: bool = False
    """There is something to propose, and the user has neither accepted nor declined yet."""
    is_setup_approved: bool = True
    is_teardown_approved: bool = True
    is_check_approved: bool = True
    """A merge shows its check first, so only a check at a turn's end needs approval."""
    checks_turns: bool | None = None
    """Whether the check runs at each turn's end. None from an engine that cannot do that."""
    finds_untested: bool | None = None
    notes: tuple[str, ...] = ()
    """What to know before accepting: warnings, where the proposal comes from, and what it leaves out."""
