"""Tells the user about the tasks that a merge dialog does not plan. No I/O."""

from collections.abc import Sequence

from textual.content import Content

from sot_tui.base.records import Record
from sot_tui.fleet.overview import AgentListEntry, quote_title
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.merges.plan_text import LABEL_CELLS

_MAX_NAMES = 3
_MAX_LINES = 3


class OtherTasks(Record):
    """The accepted tasks that are not in the current dialog's plan."""

    later_dialogs: Sequence[Sequence[AgentListEntry]] = ()
    """The agents of each dialog that follows. There is one dialog for each machine."""
    already_queued: Sequence[AgentListEntry] = ()

    def render(
        self, width: int, *, will_continue: bool, passed: Sequence[AgentListEntry], weakened: Sequence[AgentListEntry]
    ) -> Content:
        """Render the lines that name these agents, and the others that have `passed` their check.

        `will_continue` says whether confirming opens the next dialog. `weakened` are left out of `passed`.
        """
        later = "; then ".join(
            f"{_name_or_count_agents(agents)} on {agents[0].machine or 'this machine'}" for agents in self.later_dialogs
        )
        notes = []
        if passed:
            titles = ""
            if len(passed) <= _MAX_NAMES:
                titles = f" ({', '.join(quote_title(line.title) for line in passed)})"
            key = key_label_for("mark", KeyContext.MERGE)
            offer = f"{len(passed)} more{titles}; {key} lands them too"
            if weakened:
                offer += f". Left out, since their check was changed: {_name_or_count_agents(weakened)}"
            notes.append(("Passed", offer))
        if later and will_continue:
            notes.append(("Next", f"Once you confirm, the plan for {later}"))
        elif later:
            notes.append(("Accepted", f"Not in this plan: {later}"))
        if self.already_queued:
            notes.append(("Queued", f"Already in the merge queue: {_name_or_count_agents(self.already_queued)}"))
        return Content("\n").join(
            show.format_with_hanging_indent(label, text, width, LABEL_CELLS, _MAX_LINES) for label, text in notes
        )


def _name_or_count_agents(agents: Sequence[AgentListEntry]) -> str:
    return f"{len(agents)} agents" if len(agents) > _MAX_NAMES else ", ".join(agent.caption for agent in agents)
