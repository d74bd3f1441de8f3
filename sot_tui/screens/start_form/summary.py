"""Puts the start form's values into words, so that no field takes effect while it is out of sight. No I/O."""

from collections.abc import Iterable

from sot_tui.agents.permission_modes import SANDBOX
from sot_tui.base.paths import WORKTREE_BRANCH_PREFIX
from sot_tui.fleet.planned.agents import name_mode
from sot_tui.fleet.planned.task_list import may_be_list
from sot_tui.screens.start_form.form import EXAMINED_CHARS, WORKTREE, StartAgentForm
lazy from sot_tui.engine.client import FolderSuggestions


def join_parts(parts: Iterable[str]) -> str:
    return " · ".join(" ".join(part.split()) for part in parts if part.strip())


def describe_base(form: StartAgentForm, default_base: str) -> str:
    base = form.base.strip() or default_base
    return f"from {base}" if base and form.shown_location == WORKTREE else ""


def describe_place(form: StartAgentForm, default_base: str, *, shares_folder: bool) -> str:
    if shares_folder:
        return "sharing this folder"
    if form.shown_location != WORKTREE:
        return "in this folder"
    branch = form.branch.strip().removeprefix(WORKTREE_BRANCH_PREFIX)
    named = f"({WORKTREE_BRANCH_PREFIX}{branch})" if branch else ""
    return f"in a new worktree {named} {describe_base(form, default_base)}"


def describe_program_options(form: StartAgentForm, folders: FolderSuggestions) -> str:
    """Return the agent's arguments and account, as they follow its name."""
    if not form.is_chosen_program_an_agent:
        return ""
    account = f"as {form.account}" if form.account else ""
    return f"{form.get_extra_arguments_text(folders)} {account}"


def list_task_options(form: StartAgentForm, folders: FolderSuggestions) -> list[str]:
    """Say when the task starts and in which mode, and whatever else the user has asked for."""
    name = f"named {form.name}" if form.name.strip() else ""
    if not form.is_chosen_program_an_agent:
        return [name]
    return [
        form.when.strip() or ("a plan first" if form.is_list else "now"),
        _describe_mode(form, folders),
        f"up to {form.tries} tries" if form.tries.strip() else "",
        "then a review" if form.review else "",
        name,
    ]


def _describe_mode(form: StartAgentForm, folders: FolderSuggestions) -> str:
    mode = form.choose_mode(folders)
    text = name_mode(form.agent, mode, form.list_extra_arguments(folders))
    # The user will be asked whether such a text is a list.
    if mode != SANDBOX and form.choose_mode_of_plan(folders) == SANDBOX and may_be_list(form.task[:EXAMINED_CHARS]):
        return f"{text}, or {SANDBOX} if these are several tasks"
    return text
