"""The drafts screen: prompts and messages that failed or are unfinished, and the queues of removed agents.

A draft disappears only when the user sends it or confirms deleting it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work
from textual.content import Content

from sot_tui.base.clock import seconds_of
from sot_tui.fleet.prompts import takes_prompts
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import OPENING, Place
from sot_tui.screens.dialogs.confirm import Confirm
from sot_tui.screens.messages import compose, letters
from sot_tui.screens.prompts.agent_picker import AgentPicker
from sot_tui.screens.prompts.recipients import names_of
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.reader import Reader
from sot_tui.screens.widgets.status_lines import KeyLine, LockBanner, MessageLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.desk import Desk
    from sot_tui.screens.messages.drafts import Draft

_WHO_CELLS = 20
_AGE_CELLS = 5


class UnsentScreen(Place[None]):
    """Lists the drafts, with a preview of the selected one."""

    WHERE = Where.UNSENT
    OFFERS = True
    AUTO_FOCUS = "#index"

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self._drafts: dict[str, Draft] = {}

    def compose(self) -> ComposeResult:
        yield show.Words(id="mail-title")
        yield LockBanner(self.desk)
        yield letters.with_letter(Lines(self._paint, id="index"))
        yield MessageLine(self.desk)
        yield KeyLine(Where.UNSENT)

    # -- display -------------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        """Show the known drafts, then load those that other windows have saved or sent."""
        self._show()
        self._look_again()

    @work(group="drafts", exclusive=True, exit_on_error=False)
    async def _look_again(self) -> None:
        await self.desk.drafts.load(again=True)
        self._show()

    def on_screen_resume(self) -> None:
        """Refresh the list after a draft was edited."""
        self._show()

    def said(self) -> None:
        """Refresh the list when the result of a send is reported."""
        super().said()
        self._show()

    def time_passed(self) -> None:
        """Refresh the ages of the drafts."""
        if self.is_open:
            self.piece("index", Lines).repaint()

    def _show(self) -> None:
        if not self.is_open:
            return
        self._drafts = {f"s{draft.slot}": draft for draft in self.desk.drafts.unsent()}
        count = len(self._drafts)
        failed = sum(bool(draft.refused) for draft in self._drafts.values())
        title = show.ours(
            " [b]Drafts[/]  [$faint]$refused failed · $begun unfinished[/]",
            refused=f"{failed}",
            begun=f"{count - failed}",
        )
        self.put("mail-title", title)
        index = self.piece("index", Lines)
        index.show(tuple(self._drafts))
        index.repaint()
        self._show_draft()
        self.show_keys()

    def _draft(self) -> Draft | None:
        return self._drafts.get(self.piece("index", Lines).selected or "")

    @on(Lines.Moved, "#index")
    def _show_draft(self) -> None:
        head, text = self.piece("letter-head", show.Words), self.piece("letter-text", Reader)
        draft = self._draft()
        if draft is None:
            head.say(show.words("No drafts", "$faint"))
            text.read("")
            return
        state = "Sending …" if draft.sending else "" if draft.refused else "Draft"
        title = f"{'Prompt for' if draft.is_prompt else 'To'} {self._receiver(draft)}"
        lines = [show.words(draft.about or title if self._has_no_agent(draft) else title, "b")]
        lines += [show.words(line, "b $error") for line in draft.refused.split("\n") if line]
        lines += [show.words(state, "$faint")] if state else []
        if draft.about and not draft.is_prompt:
            lines.append(show.words(f"In reply to: {draft.about}", "$faint"))
        elif self._has_no_agent(draft):
            lines.append(show.words("Press r to choose an agent for it", "$faint"))
        head.say(Content("\n").join(lines))
        text.read(draft.text)

    def _receiver(self, draft: Draft) -> str:
        return names_of(self.desk, draft.left) or "no agent" if draft.is_prompt else receiver_of(draft)

    def _has_no_agent(self, draft: Draft) -> bool:
        """Return whether a draft is a prompt whose agents have all been removed from the list."""
        return draft.is_prompt and not names_of(self.desk, draft.left)

    def _paint(self, key: str, width: int, selected: bool) -> tuple[Piece, ...]:
        draft = self._drafts.get(key)
        if draft is None:
            return ()
        name_width = min(_WHO_CELLS, max(8, width // 3))
        text_width = max(0, width - 4 - name_width - 2 - _AGE_CELLS - 1)
        first_line = next((line for line in draft.text.split("\n") if line.strip() and not line.startswith(">")), "")
        return (
            Piece("▌ " if selected else "  ", "bar"),
            Piece(show.fit(show.FAILED if draft.refused else "", 2), "warn"),
            Piece(show.fit(show.plain(self._receiver(draft)), name_width), "strong" if draft.refused else ""),
            Piece("  " + show.fit(show.plain(first_line), text_width), "" if draft.refused else "dim"),
            Piece(show.fit_right(show.age(seconds_of(draft.at), self.desk.now()), _AGE_CELLS), "dim"),
            Piece(" "),
        )

    # -- actions -------------------------------------------------------------------------------------------------------

    @on(Lines.Opened, "#index")
    def _twice_clicked(self) -> None:
        if self.may("open_draft"):
            self.action_open_draft()

    def why_not(self, name: str) -> str:
        if (reason := super().why_not(name)) or name in {"back", "recover"}:
            return reason
        draft = self._draft()
        if draft is None:
            return "There are no drafts"
        if name == "reply" or (name == "open_draft" and self._has_no_agent(draft)):
            if not any(takes_prompts(self.desk.fleet, line.one) for line in self.desk.glance.lines.values()):
                return "No agent in the list takes prompts. Start one, or press y to copy the text"
        elif name == "send" and self._has_no_agent(draft):
            return "Its agent is gone. Press r to choose another"
        elif name == "send" and not draft.refused:
            return "Open this draft with enter, and send it from there"
        return "It is being sent" if draft.sending else ""

    def action_open_draft(self) -> None:
        draft = self._draft()
        if draft is None:
            return
        if self._has_no_agent(draft):
            self._choose_agent(draft)
        elif draft.is_prompt:
            self._open_prompt(draft)
        else:
            self.app.push_screen(compose.ComposeScreen(self.desk, draft))

    def action_reply(self) -> None:
        """Turn the selected draft into a prompt for an agent that the user picks."""
        if draft := self._draft():
            self._choose_agent(draft)

    @work(group=OPENING, exit_on_error=False)
    async def _choose_agent(self, draft: Draft) -> None:
        if recipient := await self.wait_for(AgentPicker(self.desk)):
            self._open_prompt(await self.desk.drafts.readdress(draft, recipient))

    def _open_prompt(self, draft: Draft) -> None:
        self.desk.on_open_prompt(draft)

    def action_copy(self) -> None:
        if draft := self._draft():
            self.app.copy_to_clipboard(draft.text)
            self.desk.tell(show.copied("the draft"))

    def action_send(self) -> None:
        """Send the selected draft. Open a broadcast or an invalid draft for editing instead."""
        draft = self._draft()
        if draft is None:
            return
        if draft.is_prompt:
            self.desk.prompts.send(draft)
            self._show()
        elif draft.to_all or compose.fault_of(draft):
            self.action_open_draft()
        else:
            # The app owns the worker, so that closing this screen does not cancel the send.
            self.app.run_worker(self.desk.drafts.send(draft), group="send", exit_on_error=False)
            self._show_draft()

    def action_delete(self) -> None:
        """Delete the selected draft, after confirmation."""
        draft = self._draft()
        if draft is not None:
            self._delete(draft)

    @work(group="delete", exit_on_error=False)
    async def _delete(self, draft: Draft) -> None:
        first = next((line for line in draft.text.split("\n") if line.strip()), "")
        lines = (
            ("To", self._receiver(draft)),
            ("Text", f"“{first}”"),
            ("Size", f"{len(draft.text):,} characters; this cannot be undone"),
        )
        if await self.wait_for(
            Confirm(self.desk, f"Delete this unsent {'prompt' if draft.is_prompt else 'message'}?", lines, "Delete")
        ):
            await self.desk.drafts.drop(draft)
            self._show()

    def signs(self) -> tuple[tuple[str, str], ...]:
        return ((show.FAILED, "Sending failed. All others are drafts."),)


def receiver_of(draft: Draft) -> str:
    """Describe a message draft's recipients: "@handle", "3 agents", "all" or "nobody yet"."""
    if draft.to_all:
        return show.counted(len(draft.left), "agent") if draft.left else "all"
    return f"@{draft.to}" if draft.to else "nobody yet"
