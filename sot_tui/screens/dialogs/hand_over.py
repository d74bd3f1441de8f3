"""The one step of a hand-over: who takes over, what goes to which vendor, and the successor's first prompt."""

import os
from collections.abc import Sequence
from time import monotonic

from textual import on
from textual.containers import Vertical
from textual.content import Content
from textual.events import Resize
lazy from textual.app import ComposeResult

from sot_tui.agents import catalog
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash
from sot_tui.engine.client import UNSENT_PROMPT, HandOverPlan, HandOverWork
from sot_tui.fleet import usage
from sot_tui.fleet.status.stopped_agents import list_agents_at_same_usage_limit
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.answers import guards
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.mail.drafts import Draft
from sot_tui.screens.text_box.box import TextBox
from sot_tui.screens.text_box.field_draft import FieldDraft
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState

_MAX_WIDTH = 76
_LABEL_CELLS = 7
_MAX_FACT_LINES = 4


class Target(Record):
    """What can take over an agent's work: another account, or else another agent or a fresh conversation."""

    label: str
    note: str
    account: str = ""
    moves_all: bool = False
    """The other agents that the same limit has stopped move too."""
    successor: str = ""
    is_current: bool = False


def list_targets(
    machine: MachineState, line: AgentListEntry, accounts: Sequence[str], successors: Sequence[str]
) -> list[Target]:
    """Return the choices. The first of `accounts` is the default, and counts as current if that is unknown."""
    agent = line.agent
    now = machine.now()
    plans = usage.find_highest_usage_window_per_plan(machine.fleet, now)

    def name_account(folder: str) -> str:
        return os.path.basename(folder) or "".join(accounts[:1])

    def describe_usage(kind: str, account: str) -> str:
        own = (plan for plan in plans if plan.agent == kind and name_account(plan.account) == account)
        return next((usage.format_rate_limit_usage(plans[plan], now) for plan in own), "usage not known")

    current = name_account(agent.session.account if agent.session else "")
    count = 1 + sum(other.row is not None for other in list_agents_at_same_usage_limit(machine.fleet, agent, now))
    targets = []
    for name in accounts:
        label = f"Account {name}"
        if name == current and agent.session is not None:
            label += " (now)"
        targets.append(Target(label, describe_usage(catalog.DEFAULT.key, name), name, is_current=name == current))
        if count > 1 and name != current:
            targets.append(Target(label, f"for all {count} agents at this limit", name, moves_all=True))
    fresh = "a fresh conversation, same limit" if line.state is State.LIMITED else "a fresh conversation"
    for key in sorted(successors, key=lambda key: key == agent.kind):  # the agent's own kind comes last
        note = fresh if key == agent.kind else describe_usage(key, name_account(""))
        targets.append(Target(catalog.get_agent_definition(key).name, note, successor=key))
    return targets


class HandOverDialog(Dialog[Target | None]):
    """Returns the account to move to, if the user chose one. It hands work over to a successor by itself.

    An edited prompt is kept as a draft until the hand-over has begun.
    """

    KEY_CONTEXT = KeyContext.HAND_OVER
    AUTO_FOCUS = "#accounts"
    HIDES_UNAVAILABLE_KEYS = True
    DEFAULT_CSS = """
    HandOverDialog > Vertical.frame { max-width: 76; height: 22; max-height: 100%; }
    HandOverDialog #accounts { max-height: 30%; }
    HandOverDialog #hand-over-facts { height: auto; margin: 1 0; }
    HandOverDialog.-narrow #hand-over-facts { margin: 0; }
    HandOverDialog #hand-over-prompt { height: 1fr; border: none; padding: 0; background: $foreground 10%; }
    HandOverDialog #hand-over-error { height: auto; }
    """

    def __init__(
        self, machine_state: MachineState, line: AgentListEntry, plan: HandOverPlan, accounts: Sequence[str]
    ) -> None:
        super().__init__(machine_state)
        self._line = line
        self._plan = plan
        self._opened_at = monotonic()
        self._targets = list_targets(machine_state, line, accounts, plan.successors)
        slot = f"{UNSENT_PROMPT}hand-over-{short_hash(plan.notes)}"
        fresh = Draft(slot, about=f"Hand-over of {line.caption}", prefill=show.sanitize_for_editing(plan.prompt))
        self._draft = FieldDraft(self.dashboard.drafts, fresh)
        self._is_sending = False
        self._choices = LineList(self._paint_target, id="accounts")
        self._field = TextBox(self.KEY_CONTEXT, tuple, id="hand-over-prompt")

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.make_text_line(f"Hand {self._line.caption} over to", "b")
            yield self._choices
            yield show.SanitizedTextWidget(id="hand-over-facts")
            yield self._field
            yield show.SanitizedTextWidget(id="hand-over-error")
            yield KeyHintLine(KeyContext.ACCOUNT)

    def on_mount(self) -> None:
        self._field.keep_as(self._draft)
        self._field.move_cursor(self._field.document.end)
        self._choices.styles.height = len(self._targets)
        first = next(at for at, target in enumerate(self._targets) if not target.is_current)
        self._choices.set_line_keys([str(at) for at in range(len(self._targets))], first=str(first))
        self._show_facts()

    @property
    def _target(self) -> Target:
        return self._targets[int(self._choices.selected_key or 0)]

    @property
    def active_context(self) -> KeyContext:
        return self.KEY_CONTEXT if self.focused is self._field else KeyContext.ACCOUNT

    def explain_why_action_unavailable(self, name: str) -> str:
        if name == "open_editor" and not self._target.successor:
            return "Another account continues the same conversation"
        return super().explain_why_action_unavailable("send") if name in {"send", "accept"} else ""

    def _paint_target(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        target = self._targets[int(key)]
        return (
            StyledTextSpan("▌ " if selected else "  ", "bar"),
            fit_span(target.label, 22),
            StyledTextSpan(show.fit_to_width(f" {target.note}", width - 24), "dim"),
        )

    @on(Resize)
    @on(LineList.Moved)
    def _show_facts(self) -> None:
        width = self.usable_width(_MAX_WIDTH)
        self._field.visible = bool(self._target.successor)
        lines = (
            show.format_with_hanging_indent(*fact, width, _LABEL_CELLS, _MAX_FACT_LINES) for fact in self._list_facts()
        )
        self.set_widget_text("hand-over-facts", Content("\n").join(lines))

    def _list_facts(self) -> tuple[tuple[str, str], ...]:
        account = self._target.account
        if account:
            return (
                ("Ends", "The agent and all it started, and runs it again. Text in its prompt is not kept."),
                ("Kept", f"Its conversation, which is copied to {account}."),
            )
        agent = self._line.agent
        successor = catalog.get_agent_definition(self._target.successor)
        prompts = agent.queue.prompts
        queued = f", {pluralize(len(prompts), 'queued prompt')}" if prompts else ""
        options = "Its options too." if successor.key == agent.kind else "Not its options or permission mode."
        first = catalog.get_agent_definition(agent.kind).name
        sent = "the task, the conversation without tool output, and the files it reads"
        return (
            ("Sent", f"To {successor.vendor}, or the provider that you set: {sent}."),
            ("Ends", f"{first} and all it started. Its conversation stays in the history."),
            ("Kept", f"The folder{queued} and your comments. {options}"),
        )

    def should_show_key_hint(self, name: str) -> bool:
        return name != "accept" or bool(self._target.successor)

    async def key_enter(self) -> None:
        if self.focused is self._choices:
            await self.action_act("accept")

    @on(LineList.Opened)
    def action_accept(self) -> None:
        """Edit the first prompt. An account has none, so move to it, unless the key may be part of stray text."""
        if self._target.successor:
            self.set_focus(self._field)
        elif guards.is_too_soon_to_answer(self.machine_state.dashboard, self._opened_at):
            self._show_error("This has only just appeared. Read it, then choose again")
        else:
            self.action_send()

    def action_send(self) -> None:
        if self._target.account:
            self.dismiss(self._target)
        elif not self._field.text.strip():
            self._show_error("Write a first prompt")
        elif not self._is_sending:
            self._is_sending = True
            self.app.run_worker(self._hand_over(self._field.text), exit_on_error=False)

    async def _hand_over(self, text: str) -> None:
        row = self._line.agent.row
        command = HandOverWork(row.id if row else "", self._target.successor, text, self._plan.notes)
        try:
            await self._draft.save_now()
            outcome = await self.machine_state.client.run_command(command)
        finally:
            self._is_sending = False
        if outcome.succeeded:
            self._draft.discard()
        elif self.is_open:
            self._show_error(outcome.message)
            return
        self.machine_state.show_command_result(outcome)
        if self.is_active:
            self.dismiss()

    def _show_error(self, error: str) -> None:
        self.set_widget_line("hand-over-error", error, "$error")

    def action_new_line(self) -> None:
        self._field.start_own_action("new_line")

    def action_open_editor(self) -> None:
        async def edit() -> None:
            self._show_error(await self._field.edit_in_editor(self.machine_state))

        self.start_worker(edit)
