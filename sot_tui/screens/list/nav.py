"""The first screen: what each of its keys does to the selected line, and why it cannot.

It stands on `list_and_pane`, `entering` (its terminal), `answering` and `limits`. A click means that a person
viewed a line, so it clears `done`; moving by keys clears nothing.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work

from sot_tui.comm.names import is_handle
from sot_tui.engine.client import EndRow, Leave, OpenShell, Outcome, ResumeLine, ResumeRow, SetAside, SetAway
from sot_tui.fleet import glance, state as rules
from sot_tui.fleet.prompts import queue_of, takes_prompts, target_of
from sot_tui.fleet.state import Why
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.conversation.values import transcript_of
from sot_tui.screens.list import jumping, wording
from sot_tui.screens.list.agent_list import AgentList
from sot_tui.screens.list.answering import Answerer
from sot_tui.screens.list.entering import OPENING
from sot_tui.screens.list.limits import Limits
from sot_tui.screens.prompts.recipients import find_line, gets_mail, recipient_of
from sot_tui.screens.requests.questions import SUBMIT_KEY
from sot_tui.screens.terminal.pane import Pane
from sot_tui.screens.widgets.lines import Lines

if TYPE_CHECKING:
    from textual.content import Content
    from textual.events import Key

    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.glance import Line
    from sot_tui.fleet.values import RowSeen
    from sot_tui.screens.actions import Action
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.messages.drafts import Draft

_READING = frozenset({"look", "to_terminal", "zoom", "switch_view"})
_ABOUT_ROW = frozenset({"end", "run_again", "type"}) | _READING
_ABOUT_MAIL = frozenset({"open_mail", "copy"})
_NOT_YOU = frozenset({"reply", "queue", "end", "shell", "mark", "rename", "pin", "changes", "merge", "clear_done"})
_ABOUT_ONE = frozenset({"open", "clear_done", "aside", "answer", "details"}) | _ABOUT_ROW | _ABOUT_MAIL | _NOT_YOU


class NavScreen(Limits):
    """The first screen."""

    WHERE = Where.NAV

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        desk.on_open_prompt = self._go_to_prompt
        self.answerer = Answerer(self, self.selection, self.pane, self._is_typing)
        desk.on_answered = self.answerer.advance

    def _is_typing(self) -> bool:
        return self.takes_keys or self.prompt_bar.draft is not None

    def _show_pane(self) -> None:
        super()._show_pane()
        self.answerer.pane_updated()

    @on(Pane.Changed)
    def _keep_question_in_sight(self) -> None:
        if self.pane.asked.in_sight:
            self.app.clear_notifications()

    def tells_push(self, words: str, *, good: bool) -> bool:
        """Use the message line while a toast would hide a question, or what is typed."""
        hides = self.pane.asked.in_sight or self._is_typing()
        if hides:
            self.desk.say(Outcome(good, words))
        return hides

    def leading_keys(self) -> list[tuple[Content, str]]:
        """Return the keys that answer."""
        return self.answerer.key_hints()

    def action_answer(self, key: str) -> None:
        """Answer the selected agent's question."""
        self.answerer.answer(key)

    async def key_enter(self, event: Key) -> None:
        """Submit ticked options. Only the key does this, not a double click or the palette's "open"."""
        if self.focused is self.lines and self.answerer.has_ticks:
            event.stop()
            await self.action_act("answer", SUBMIT_KEY)

    # -- what can be done --------------------------------------------------------------------------------------------

    def why_not(self, name: str) -> str:
        """Return why an action can do nothing now."""
        if why := super().why_not(name):
            return why
        if name == "next_need" and not self.selection.next_need(shown_only=True):
            hidden = self.selection.next_need(shown_only=False)
            return "The filter hides those who need you; esc shows all" if hidden else glance.needs_words(0)
        if name == "tool_calls" and not self.pane.shows_conversation:
            return "No conversation is shown. Press t to see it"
        if name == "unclear" and not (self._cleared and self.desk.line(self._cleared[-1])):
            return "There is nothing to undo"
        if name == "reply" and (
            deaf := [line.one.handle for line in self._marked_lines() if not recipient_of(self.desk.fleet, line)]
        ):
            return f"{self.desk.names(deaf)} cannot get messages yet. Press + to unmark"
        if name not in _ABOUT_ONE or (name == "reply" and (self._marked_lines() or self.answerer.words_label)):
            return ""
        line = self.selected
        if line is None or (line.state is State.YOU and name in _NOT_YOU | _ABOUT_ROW):
            return "Select an agent first"
        return self._why_not_row(name, line) if name in _ABOUT_ROW else self._why_not_this(name, line)

    def _why_not_this(self, name: str, line: Line) -> str:
        fleet, one = self.desk.fleet, line.one
        if name == "answer":
            return self.answerer.why_not(line)
        if name == "queue":
            return "" if queue_of(fleet, one).prompts else f"No prompts are queued for {line.name}"
        if (one.label and name in _ABOUT_MAIL) or (name == "reply" and not recipient_of(fleet, line)):
            return f"{line.name} cannot get messages until it runs sot-tui join"
        if name == "clear_done" and not self.has_done(line):
            return f"{line.name} has no finished work to mark as seen"
        if name == "aside" and not rules.need_or_aside(fleet, one, self.desk.now()):
            return "Press d to mark it as seen" if line.why else "There is nothing to snooze"
        if name in {"shell", "changes"} and not (rules.is_here(fleet, one) and (one.root or rules.row_of(fleet, one))):
            return f"{line.name} has no folder on this machine"
        return "That is not a valid address" if name == "copy" and not is_handle(one.handle) else ""

    def _why_not_row(self, name: str, line: Line) -> str:
        fleet, one = self.desk.fleet, line.one
        row = rules.row_of(fleet, one)
        if name == "switch_view" and not transcript_of(fleet, line):
            return f"{line.name} has no conversation to show"
        if row is None and ((name == "type" and self._outside()) or (name in _READING and transcript_of(fleet, line))):
            return ""
        if row is None:
            removable = name == "end" and not one.label and not rules.is_live(fleet, one, self.desk.now())
            far = name in {"look", "to_terminal"} and rules.is_row_elsewhere(fleet, one)
            return "" if removable or far else wording.where_it_runs(fleet, line)
        if name == "run_again" and not rules.end_of(row):
            return f"{line.name} is still running"
        return f"{line.name} has ended. Press a to run it again" if name == "type" and rules.end_of(row) else ""

    def offers(self, name: str) -> bool:
        """Tell whether the key line shows an action: Enter where it types, the wall where there is something on it."""
        fleet, outside = self.desk.fleet, self._outside()
        if name == "open" or (name == "type" and outside):
            can_open = jumping.can_jump(self.app, outside) if outside else self.can_type()
            return can_open and not (name == "open" and self.answerer.has_ticks)
        if name == "wall":
            return len(fleet.rows) + sum(bool(one.transcript and not one.row) for one in fleet.sessions.values()) > 1
        if name == "switch_view" and outside:
            return False
        if name == "unsent":
            return bool(self.desk.drafts.unsent())
        if name == "unclear" and self.desk.said is not self._said_cleared:
            return False  # after other news, "undo" would read as undoing that
        if name == "clear_done" and self.selected and self.selected.state is State.BLOCKED:
            return False
        if name in {"changes", "merge"}:
            facts = self.desk.git.of(self.selected) if self.desk.git and self.selected else None
            worth_it = facts and (facts.where.top if name == "changes" else facts.where.base and facts.ahead)
            return bool(worth_it) and super().offers(name)
        return super().offers(name)

    def label_of(self, action: Action) -> str:
        """Name an action after what it does to the selected line."""
        if action.name in {"open", "type"} and self._outside():
            return "go to pane"
        if action.name == "switch_view" and self.pane.shows_conversation:
            return "terminal"
        if action.name == "reply" and not self._prompt_recipients():
            return "write" if self._marked_lines() else self.answerer.words_label or "write"
        return action.label

    # -- going somewhere ---------------------------------------------------------------------------------------------

    @on(Lines.Clicked, "#fleet")
    def _line_clicked(self, event: Lines.Clicked) -> None:
        self.viewed(self.desk.line(event.key))

    @on(Lines.Opened, "#fleet")
    async def _line_opened(self, event: Lines.Opened) -> None:
        self.select(event.key)
        await self.action_act("open")

    @on(AgentList.Counted)
    def _count_clicked(self, event: AgentList.Counted) -> None:
        self.show_counted(event.section.name.lower())

    def show_counted(self, what: str) -> None:
        """Show what a count counts: the person's messages, their drafts, or one section alone."""
        self.go_to("")
        if what == "messages":
            self.visit("mail", self.desk.fleet.operator)
        elif what == "unsent":
            self.action_unsent()
        else:
            self._filter.toggle(f"is:{what}")

    def action_open(self, *, types: bool = True) -> None:
        """Go to the selected agent's terminal, here or in tmux. For a line without any, open its mail."""
        fleet, line = self.desk.fleet, self.selection.require()
        if rules.is_row_elsewhere(fleet, line.one):
            self.visit("remote row", line.one.handle)
        elif rules.row_of(fleet, line.one) or not types:
            self.enter(types=types)
        elif session := self._outside():
            self._jump(line, session)
        elif not line.one.label:
            self.action_open_mail()

    def action_type(self) -> None:
        """Go from reading to the agent itself."""
        self.action_open()

    def _outside(self) -> Session | None:
        """Return the selected session if it runs in a terminal that is not ours."""
        fleet, line = self.desk.fleet, self.selected
        return rules.session_of(fleet, line.one) if line and not rules.row_of(fleet, line.one) else None

    @work(group="jump", exit_on_error=False)
    async def _jump(self, line: Line, session: Session) -> None:
        if line.state is State.ENDED:
            self.desk.refuse(f"{line.name} has ended. Press h to resume its conversation")
        elif not jumping.can_jump(self.app, session):
            if not self.pane.display and self.pane.shows_conversation:
                self.enter()
            self.desk.tell(jumping.directions(line.name, session))
        elif (outcome := await jumping.jump(self.app, line.name, session)).good:
            self.viewed(line, asked=False)
        else:
            self.desk.say(outcome)

    def action_switch_view(self) -> None:
        """Switch between terminal and conversation. Where only the conversation exists, go into it."""
        is_outside = self._outside() is not None
        if not is_outside:
            self.pane.switch_view(to_conversation=not (self.pane.shows_conversation and self.pane.display))
        if is_outside or not self.pane.display:
            self.enter(types=False)
        self._show_pane()
        self.show_keys()

    def action_tool_calls(self) -> None:
        """Unfold or fold the tool calls in the conversation."""
        self.pane.conversation.toggle_tool_calls()

    def action_look(self) -> None:
        """Look at the terminal of the selected row, and type nothing."""
        self.action_open(types=False)

    action_to_terminal = action_look

    def action_open_mail(self) -> None:
        """Open the mail of the selected handle."""
        self.viewed(self.selection.require(), asked=False)
        self.visit("mail", self.selection.require().one.handle)

    def action_changes(self) -> None:
        """Show what the selected agent has changed."""
        line = self.selection.require()
        self.viewed(line, asked=False)
        self.visit("changes", self.selection.identity, line.name, line.one.root)

    def action_next_need(self) -> None:
        """Select the next line that needs the person."""
        self.go_to(self.selection.next_need(shown_only=True))

    def action_filter(self) -> None:
        """Take the words of a filter."""
        self._filter.open()
        self.time_passed()

    def action_back(self) -> None:
        """Take one step back: to the end of a terminal, to the list, to all lines, to no marks."""
        if self.pane.is_scrolled:
            self.pane.go_to_end()
        elif not self.has_list():
            self.action_leave()
        elif self._filter.display:
            self._filter.clear()
        else:
            self.desk.marked.clear()
            self.lines.repaint()

    def action_details(self) -> None:
        """Show why the selected line says what it says."""
        self.visit("details", self.selection.identity)

    def action_locks(self) -> None:
        """Look at every lock."""
        self.visit("locks")

    def action_merge(self) -> None:
        """Show what merging the selected agent's branch would do."""
        self.visit("merge", self.selection.identity)

    def action_events(self) -> None:
        """Read what the engine did."""
        self.visit("events")

    def action_conversations(self) -> None:
        """Search past conversations."""
        self.visit("conversations", self.terminal_size(), self.go_to)

    def action_finished(self) -> None:
        """Show finished work."""
        self.visit("finished", self.terminal_size(), self.go_to)

    async def action_reply(self) -> None:
        """Write to the marked agents, else to the selected one: a prompt, an answer or a message."""
        if recipients := self._prompt_recipients():
            self.selection.stop_following_top()
            self.prompt_bar.act("back")
            self.action_to_list()
            await self.prompt_bar.open(self.desk.drafts.open_prompt(recipients))
        elif marked := self._marked_lines():
            handles = tuple(sorted(line.one.handle for line in marked))
            self.visit("write to several", handles, "They take no prompts, so this is a message")
        elif self.answerer.words_label:
            self.answerer.answer_in_words()
        elif question := self._question_by_mail(self.selection.require()):
            self.visit("answer", self.selection.require().one.handle, question)
        else:
            self.visit("write to", self.selection.require().one.handle, "It takes no prompts, so this is a message")

    def _prompt_recipients(self) -> tuple[str, ...]:
        """Return whom `r` opens the prompt box for; nobody where it writes a message or an answer."""
        fleet, line = self.desk.fleet, self.selected
        if marked := self._marked_lines():
            recipients = tuple(sorted(recipient_of(fleet, line) for line in marked))
            return () if all(map(gets_mail, recipients)) else recipients
        if line is None or self.answerer.words_label or self._question_by_mail(line):
            return ()
        return (target,) if (target := target_of(fleet, line.one)) else ()

    def _question_by_mail(self, line: Line) -> str:
        """Return the question that a message to this line would answer. No message answers a dialog in a terminal."""
        if line.why is not Why.BLOCKED or line.one.label:
            return ""
        verdict = rules.verdict(self.desk.fleet, line.one, self.desk.now())
        return verdict.summary if verdict.fact == "question" or not takes_prompts(self.desk.fleet, line.one) else ""

    @work(group=OPENING, exit_on_error=False)
    async def _go_to_prompt(self, draft: Draft) -> None:
        line = find_line(self.desk, draft.left[0])
        self.go_to(line.one.handle if line else "")
        await self.prompt_bar.open(draft)

    def action_queue(self) -> None:
        """Show the prompts that wait for the selected agent."""
        line = self.selection.require()
        self.visit("queue", target_of(self.desk.fleet, line.one), line.name)

    def action_copy(self) -> None:
        """Copy the selected handle."""
        handle = self.selection.require().one.handle
        self.app.copy_to_clipboard(handle)
        self.desk.tell(show.copied(handle))

    # -- the person's marks ------------------------------------------------------------------------------------------

    def action_clear_done(self) -> None:
        """Clear the `done` of the selected line."""
        self.viewed(self.selection.require())

    def action_unclear(self) -> None:
        """Take the last clearing back, by a mark of the person's own: the registry's `done` is never set again."""
        identity = self._cleared.pop()
        self.desk.mark(identity, unseen=True)
        self.lines.let_go()
        self.go_to(identity)
        self.desk.tell(f"Marked {self.selection.require().name} as not seen")

    def action_mark(self) -> None:
        """Mark the selected line, or no longer."""
        self.desk.marked ^= {self.selection.identity}
        self.lines.repaint()
        count = len(self.desk.marked)
        self.desk.tell(f"{count} marked: r writes to them, w shows them, esc unmarks" if count else "Nothing is marked")

    def _marked_lines(self) -> list[Line]:
        return [line for line in map(self.desk.line, self.desk.marked) if line]

    def action_pin(self) -> None:
        """Pin the selected line, or no longer."""
        line = self.selection.require()
        self.lines.let_go()
        self.desk.mark(self.selection.identity, pinned=not line.mark.pinned)
        self.desk.tell(f"{'Unpinned' if line.mark.pinned else 'Pinned'} {line.name}")

    def action_rename(self) -> None:
        """Edit the person's own name and note of the selected line."""
        self.visit("name and note", self.selection.identity, self.selection.require().name)

    @work(group="aside", exit_on_error=False)
    async def action_aside(self) -> None:
        """Set the need of the selected line aside until it changes, or take that back."""
        line = self.selection.require()
        aside = not rules.is_set_aside(self.desk.fleet, line.one)
        done = await self.desk.client.do(SetAside(line.one.handle, aside))
        self.desk.report(
            done, f"Snoozed {line.name} until something changes" if aside else f"{line.name} needs you again"
        )

    @work(group="away", exit_on_error=False)
    async def action_away(self) -> None:
        """Say that the person is away, or back."""
        self.desk.say(await self.desk.client.do(SetAway(not self.desk.fleet.away)))

    def action_hooks(self) -> None:
        """Set up the user's other terminals, after a question."""
        self._set_up(hooks=True)

    def action_pushes(self) -> None:
        """Set up pushes, after a question."""
        self._set_up(hooks=False)

    @work(group=OPENING, exit_on_error=False)
    async def _set_up(self, *, hooks: bool) -> None:
        from sot_tui.screens.dialogs import set_up  # noqa: PLC0415  (behind the first frame)

        if self.desk.home is None:
            self.desk.refuse("Nothing can be set up from this window")
        else:
            await (set_up.hooks if hooks else set_up.pushes)(self.app, self.desk, self.desk.home)

    # -- starting and ending -----------------------------------------------------------------------------------------

    @work(group="new", exit_on_error=False)
    async def action_new(self) -> None:
        """Start an agent."""
        self.action_to_list()
        line = self.selected
        here = line and line.state is not State.YOU and rules.is_here(self.desk.fleet, line.one)
        if row := await self.ask("new row", line.one.root if line and here else "", self.terminal_size()):
            self.select(rules.row_key(row))

    @work(group=OPENING, exit_on_error=False)
    async def action_shell(self) -> None:
        """Type in a shell beside the selected agent."""
        line, came_from = self.selection.require(), self.selection.identity
        row = rules.row_of(self.desk.fleet, line.one)
        done = await self.desk.client.do(
            OpenShell((row.beside or row.id) if row else line.one.root, self.terminal_size())
        )
        if done.good and await self.desk.listed(done.row):
            self.go_to(rules.row_key(done.row))
            self.enter()
            self._came_from = came_from
        else:
            self.drop_typing()
            self.desk.refuse(done.sentence)

    @work(group="leave", exit_on_error=False)
    async def action_end(self) -> None:
        """End the selected row, or remove one that has ended, or a stale handle's entry, after a question."""
        desk, line = self.desk, self.selection.require()
        row = rules.row_of(desk.fleet, line.one)
        runs = row is not None and not rules.end_of(row)
        verbs = ("End", "End and remove") if runs else ("Remove",)
        said = await self.ask(
            "confirm", f"{verbs[0]} {line.label.heading}?", wording.ending(desk.fleet, line, desk.now()), *verbs
        )
        if said:
            remove = said == len(verbs)
            done = await desk.client.do(EndRow(row.id, remove) if row else Leave(line.one.handle))
            desk.report(done, f"Removed {line.name}" if remove else f"Ended {line.name}. Press a to run it again")

    @work(group=OPENING, exit_on_error=False)
    async def action_run_again(self) -> None:
        """Run the selected row again, after a look at the command."""
        line = self.selection.require()
        if row := rules.row_of(self.desk.fleet, line.one):
            command = await self.desk.client.do(ResumeLine(row.id))
            if command.fault:
                self.desk.refuse(f"{line.name}: {command.fault}")
            else:
                await self._ask_to_run(line, row, command.text)

    async def _ask_to_run(self, line: Line, row: RowSeen, command: str) -> None:
        lines = (("Command", command), ("Folder", row.folder or row.root), ("Last run", wording.ended(row)))
        if await self.ask("confirm", f"Run {line.name} again?", lines, "Run", ends_nothing=True):
            done = await self.desk.client.do(ResumeRow(row.id, self.terminal_size()))
            self.desk.report(done, f"{line.name} is running again")
