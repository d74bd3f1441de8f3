"""What the commit dialog says. No I/O."""

from collections.abc import Sequence

lazy from textual.content import Content

from sot_tui.agents import catalog
from sot_tui.base.plurals import pluralize
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, UserAction, actions_for_context
from sot_tui.screens.merges.plan_text import LABEL_CELLS
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.merges.model import PlannedMerge

_KEY_WORDS = {
    "confirm": ("commit", "Run the check, and commit the ticked files."),
    "reply": ("ask agent", "Ask the agent to fix what failed."),
    "background": ("background", "Go back to the list while the check runs."),
    "commit": ("all/none", "Tick all files, or none. Space ticks one."),
    "method": ("land branch", "Merge this branch instead, or open its pull request."),
    "target": ("", "Choose another branch for this work."),
    "set_up_project": ("set up", "Choose the project's set-up and check commands."),
    "reload": ("refresh", "Look at the files again."),
}
_UNLISTED_KEYS = frozenset({"details", "mark", "undo"})
_CHUNK_CHARS = 1000
"""A long command is wrapped in pieces of this size, because a longer line would be cut off."""


def list_commit_actions(*, has_base: bool) -> list[UserAction]:
    """Return the merge dialog's actions that a commit has, in its own words. The user's `[keys]` hold for both."""
    unlisted = _UNLISTED_KEYS if has_base else _UNLISTED_KEYS | {"method"}
    listed = []
    for action in actions_for_context(KeyContext.MERGE):
        if action.name not in unlisted:
            label, help_text = _KEY_WORDS.get(action.name, (action.label, action.help))
            listed.append(action.replace(label=label, help=help_text))
    return listed


def format_title(plan: PlannedMerge, ticked: int) -> str:
    total = len(plan.preview.files)
    files = pluralize(total, "file")
    count = files if ticked == total else f"{ticked:,} of {files}"
    return f"Commit {count} to {plan.shown.target}"


def suggest_message(plan: PlannedMerge) -> str:
    return show.sanitize_for_editing(plan.preview.commit_message_if_shown or plan.preview.commit_message)


def list_commands(plan: PlannedMerge) -> list[tuple[str, str]]:
    """Return the project's commands and the git hooks that the commit runs."""
    facts = plan.description.facts
    commands = [facts[position] for position in plan.description.digest.commands]
    return commands + [(label, text) for label, text in facts if label == "Hooks"]


def render_facts(plan: PlannedMerge, agents: Sequence[AgentListEntry], width: int) -> list[Content]:
    """Render who works in the checkout, what will run, and any reason to wait. Nothing is cut short."""
    preview = plan.preview
    users = ", ".join(map(_name_agent, agents))
    facts = [
        ("Folder", f"In use by {users}" if users else ""),
        *list_commands(plan),
        ("Report", preview.headline or ""),
        ("Left out", "; ".join(preview.stray_work)),
        ("Warning", preview.doubts),
    ]
    return [
        show.format_with_hanging_indent(
            label if at == 0 else "", text[at : at + _CHUNK_CHARS], width, LABEL_CELLS, _CHUNK_CHARS
        )
        for label, text in facts
        for at in range(0, len(text), _CHUNK_CHARS)
    ]


def describe_blocker(plan: PlannedMerge, agents: Sequence[AgentListEntry]) -> str:
    """Return the engine's reason not to commit. An agent with which it begins is called as in the list."""
    blocker = plan.description.blocker
    for entry in agents:
        if blocker.startswith(f"{entry.name} has not "):
            return entry.caption + blocker.removeprefix(entry.name)
    return blocker


def _name_agent(entry: AgentListEntry) -> str:
    kind = entry.agent.kind
    return f"{entry.caption} ({catalog.get_agent_definition(kind).name})" if kind else entry.caption
