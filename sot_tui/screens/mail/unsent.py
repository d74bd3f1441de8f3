"""The drafts screen: failed or unfinished prompts and messages, and prompts queued for removed agents.

A draft disappears only when the user sends it or confirms deleting it.
"""

from textual import on, work
from textual.containers import Vertical
from textual.content import Content
lazy from textual.app import ComposeResult

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.plurals import pluralize
from sot_tui.comm.threads import extract_first_unquoted_line
from sot_tui.fleet.machine_keys import prefix_key_with_machine
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import OPENING, BaseScreen, Dialog
from sot_tui.screens.dialogs.confirm import ConfirmDialog, Dangerous
from sot_tui.screens.list import wording
from sot_tui.screens.mail import compose
from sot_tui.screens.mail.drafts import Draft, format_address
from sot_tui.screens.prompts.recipients import format_recipient_names
from sot_tui.screens.prompts.sending import start_sending_draft
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.split_view import SplitView
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner
lazy from sot_tui.screens.window_state import MachineState

_NAME_CELLS = 20
_AGE_CELLS = 5
_RETURNS_IN_DIALOG = "To go on with it, open the dialog in which you typed it"


class DraftsScreen(BaseScreen[None]):
    """Lists the drafts, with a preview of the selected one."""

    KEY_CONTEXT = KeyContext.DRAFTS
    HIDES_UNAVAILABLE_KEYS = True
    AUTO_FOCUS = "#index"

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(machine_state.dashboard.local)
        self._drafts: dict[str, Draft] = {}

    def compose(self) -> ComposeResult:
        yield show.SanitizedTextWidget(id="mail-title")
        yield StuckLockBanner(self.machine_state)
        preview = Vertical(show.SanitizedTextWidget(id="letter-head"), TextViewer(id="letter-text"), id="letter")
        yield SplitView(LineList(self._paint_entry, id="index"), preview, id="mail")
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.DRAFTS)

    # -- display -------------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        """Show the drafts that are in memory, then reload them to pick up changes made by other dashboard windows."""
        self._show_drafts()
        self._reload_drafts()

    @work(group="drafts", exclusive=True, exit_on_error=False)
    async def _reload_drafts(self) -> None:
        await self.dashboard.drafts.load_stored_drafts(reload=True)
        self._show_drafts()

    def on_screen_resume(self) -> None:
        """Refresh the list after a draft was edited."""
        self._show_drafts()

    def update_status_lines(self) -> None:
        """Refresh the list when the result of a send is reported."""
        super().update_status_lines()
        self._show_drafts()

    def refresh_on_clock_tick(self) -> None:
        """Refresh the ages of the drafts."""
        if self.is_open:
            self.get_cached_child("index", LineList).repaint()

    def _show_drafts(self) -> None:
        if not self.is_open:
            return
        # The prefix keeps every key non-empty, because a draft without a recipient has an empty slot.
        self._drafts = {f"s{draft.slot}": draft for draft in self.dashboard.drafts.list_unsent()}
        count = len(self._drafts)
        failed = sum(bool(draft.send_error) for draft in self._drafts.values())
        title = show.fill_markup_template(
            " [b]Drafts[/]  [$faint]$failed failed · $unfinished unfinished[/]",
            failed=f"{failed}",
            unfinished=f"{count - failed}",
        )
        self.set_widget_text("mail-title", title)
        index = self.get_cached_child("index", LineList)
        index.set_line_keys(tuple(self._drafts))
        index.repaint()
        self._show_preview()
        self.update_key_hint_line()

    def _selected_draft(self) -> Draft | None:
        return self._drafts.get(self.get_cached_child("index", LineList).selected_key or "")

    @on(LineList.Moved, "#index")
    def _show_preview(self) -> None:
        head = self.get_cached_child("letter-head", show.SanitizedTextWidget)
        text = self.get_cached_child("letter-text", TextViewer)
        draft = self._selected_draft()
        if draft is None:
            head.set_content(show.make_sanitized_content("No drafts", "$faint"))
            text.show_text("")
            return
        title = f"{'Prompt for' if draft.is_prompt else 'To'} {self._recipient_label(draft)}"
        if draft.is_field:
            title = draft.about
        elif draft.about and self._is_prompt_for_removed_agents(draft):
            title = draft.about  # it still names the agents
        lines = [show.make_sanitized_content(title, "b")]
        lines += [show.make_sanitized_content(line, "b $error") for line in draft.send_error.split("\n") if line]
        if draft.sending:
            lines.append(show.make_sanitized_content("Sending …", "$faint"))
        elif not draft.send_error:
            lines.append(show.make_sanitized_content("Draft", "$faint"))
        if draft.is_field:
            lines.append(show.make_sanitized_content(_RETURNS_IN_DIALOG, "$faint"))
        elif draft.about and not draft.is_prompt:
            lines.append(show.make_sanitized_content(f"In reply to: {draft.about}", "$faint"))
        elif self._is_prompt_for_removed_agents(draft):
            lines.append(
                show.make_sanitized_content(
                    f"Press {key_label_for('reply', KeyContext.DRAFTS)} to choose an agent for it", "$faint"
                )
            )
        head.set_content(Content("\n").join(lines))
        text.show_text(draft.text)

    def _recipient_label(self, draft: Draft) -> str:
        if draft.is_field:
            return draft.about
        if draft.is_prompt:
            return format_recipient_names(self.machine_state, draft.recipients) or "no agent"
        return describe_recipients(draft)

    def _is_prompt_for_removed_agents(self, draft: Draft) -> bool:
        """Return whether a draft is a prompt whose recipients have all been removed from the agent list."""
        return draft.is_prompt and not format_recipient_names(self.machine_state, draft.recipients)

    def _paint_entry(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        """Return a draft's row: a failure mark, its recipient, its first line that is not a quote, and its age."""
        draft = self._drafts.get(key)
        if draft is None:
            return ()
        name_width = min(_NAME_CELLS, max(8, width // 3))
        text_width = max(0, width - 4 - name_width - 2 - _AGE_CELLS - 1)
        first_line = extract_first_unquoted_line(draft.text)
        return (
            StyledTextSpan("▌ " if selected else "  ", "bar"),
            StyledTextSpan(show.fit_to_width(show.FAILED if draft.send_error else "", 2), "warn"),
            fit_span(self._recipient_label(draft), name_width, "strong" if draft.send_error else ""),
            StyledTextSpan(
                "  " + show.fit_to_width(show.sanitize(first_line), text_width), "" if draft.send_error else "dim"
            ),
            StyledTextSpan(
                show.align_right(
                    show.format_age(parse_timestamp(draft.saved_at), self.machine_state.now()), _AGE_CELLS
                ),
                "dim",
            ),
            StyledTextSpan(" "),
        )

    # -- actions -------------------------------------------------------------------------------------------------------

    @on(LineList.Opened, "#index")
    def _handle_double_click(self) -> None:
        if self.check_action_allowed("open_draft"):
            self.action_open_draft()

    def explain_why_action_unavailable(self, name: str) -> str:
        reason = super().explain_why_action_unavailable(name)
        if reason or name in {"back", "clear_lock"}:
            return reason
        draft = self._selected_draft()
        if draft is None:
            return "There are no drafts"
        if draft.is_field and name in {"open_draft", "send"}:
            return _RETURNS_IN_DIALOG
        # Both of these open the agent picker, which needs an agent that takes prompts. Only a draft that has failed is
        # sent from this list; an unfinished one must be opened first.
        if name == "reply" or (name == "open_draft" and self._is_prompt_for_removed_agents(draft)):
            if not any(line.agent.accepts_prompts for line in self.dashboard.all_agents.entries.values()):
                return (
                    "No agent in the list takes prompts. Start one, or press "
                    f"{key_label_for('copy', KeyContext.DRAFTS)} to copy the text"
                )
        elif name == "send" and self._is_prompt_for_removed_agents(draft):
            return f"Its agent is gone. Press {key_label_for('reply', KeyContext.DRAFTS)} to choose another"
        elif name == "send" and not draft.send_error:
            return f"Open this draft with {key_label_for('open_draft', KeyContext.DRAFTS)}, and send it from there"
        return "It is being sent" if draft.sending else ""

    def action_open_draft(self) -> None:
        draft = self._selected_draft()
        if draft is None:
            return
        if self._is_prompt_for_removed_agents(draft):
            self._pick_agent_and_reopen_as_prompt(draft)
        elif draft.is_prompt:
            self.dashboard.on_open_prompt(draft)
        else:
            machine = self.dashboard.machines.get(draft.sending_machine_name, self.machine_state)
            self.app.push_screen(compose.ComposeScreen(machine, draft))

    def action_reply(self) -> None:
        """Turn the selected draft into a prompt for an agent that the user picks."""
        draft = self._selected_draft()
        if draft:
            self._pick_agent_and_reopen_as_prompt(draft)

    @work(group=OPENING, exit_on_error=False)
    async def _pick_agent_and_reopen_as_prompt(self, draft: Draft) -> None:
        recipient = await self.push_screen_and_await_result(AgentPicker(self.machine_state))
        if recipient:
            self.dashboard.on_open_prompt(await self.dashboard.drafts.convert_to_prompt(draft, recipient))

    def action_copy(self) -> None:
        draft = self._selected_draft()
        if draft:
            self.copy_with_notice(draft.text, "the draft")

    def action_send(self) -> None:
        """Send the selected draft. If it is a broadcast or is invalid, open it for editing instead."""
        draft = self._selected_draft()
        if draft is None:
            return
        if draft.is_prompt:
            start_sending_draft(self.machine_state, draft)
            self._show_drafts()
        elif draft.to_all or compose.explain_why_draft_cannot_be_sent(draft):
            self.action_open_draft()
        else:
            # The app owns the worker, so that closing this screen does not cancel the send.
            self.app.run_worker(self.dashboard.drafts.send_draft(draft), group="send", exit_on_error=False)
            self._show_preview()

    def action_delete(self) -> None:
        """Delete the selected draft, after confirmation."""
        draft = self._selected_draft()
        if draft:
            self._confirm_and_delete(draft)

    @work(group="delete", exit_on_error=False)
    async def _confirm_and_delete(self, draft: Draft) -> None:
        kind = "prompt" if draft.is_prompt else "message"
        first = next((line for line in draft.text.split("\n") if line.strip()), "")
        lines = (
            ("Draft" if draft.is_field else "To", self._recipient_label(draft)),
            ("Text", f"“{first}”"),
            ("Size", f"{len(draft.text):,} characters; this cannot be undone"),
        )
        if await self.push_screen_and_await_result(
            ConfirmDialog(
                self.machine_state,
                "Delete this draft?" if draft.is_field else f"Delete this unsent {kind}?",
                lines,
                Dangerous("Delete"),
            )
        ):
            await self.dashboard.drafts.delete(draft)
            self._show_drafts()

    def get_symbol_legend(self) -> tuple[tuple[str, str], ...]:
        return ((show.FAILED, "Sending failed. All others are drafts."),)


def describe_recipients(draft: Draft) -> str:
    """Describe a message draft's recipients: "@handle", "3 agents", "all" or "nobody yet"."""
    if draft.to_all:
        return pluralize(len(draft.recipients), "agent") if draft.recipients else "all"
    return format_address(prefix_key_with_machine(draft.sending_machine_name, draft.to)) if draft.to else "nobody yet"


class AgentPicker(Dialog[str]):
    """A dialog that returns the key of the chosen agent's prompt queue, or an empty string if cancelled."""

    KEY_CONTEXT = KeyContext.PICK_AGENT
    DEFAULT_CSS = """
    AgentPicker > Vertical.frame { max-width: 72; height: 16; }
    AgentPicker #agents { height: 1fr; margin-top: 1; }
    """

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(machine_state)
        lines = sorted(machine_state.dashboard.all_agents.entries.values(), key=lambda line: line.name)
        self._lines = {
            prefix_key_with_machine(line.machine, line.agent.queue_key): line for line in lines if line.agent.queue_key
        }

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.make_text_line("Which agent is this prompt for?", "b")
            yield LineList(self._paint_entry, id="agents")
            yield KeyHintLine(KeyContext.PICK_AGENT)

    def on_mount(self) -> None:
        self.get_cached_child("agents", LineList).set_line_keys(tuple(self._lines))

    def _paint_entry(self, target: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        line = self._lines[target]
        cells = width // 2
        machine = self.dashboard.get_machine(line)
        status = show.sanitize(wording.format_agent_state_and_summary(machine.fleet, line, machine.now()))
        return (
            StyledTextSpan("▌ " if selected else "  ", "bar"),
            fit_span(line.label.name_and_title, cells),
            StyledTextSpan(show.fit_to_width(f" {status}", width - cells - 2), "dim"),
        )

    @on(LineList.Opened)
    def action_accept(self) -> None:
        self.dismiss(self.get_cached_child("agents", LineList).selected_key)

    def action_back(self) -> None:
        self.dismiss("")
