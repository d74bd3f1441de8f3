"""The review's keys that decide about a task. Each decision opens the next task of the round."""

from collections.abc import Callable
from time import monotonic
lazy import asyncio

from sot_tui.engine.client import CommandOutcome, ReadCheckOutput
from sot_tui.fleet.checks.wording import needs_a_look
from sot_tui.fleet.lifecycle.phases import Cause, Phase, Step
from sot_tui.fleet.merges import find_unresolved_merge
from sot_tui.fleet.overview import AgentListEntry, quote_title
from sot_tui.fleet.queries import predecessors
from sot_tui.fleet.values.states import State
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.answers import sending
from sot_tui.screens.answers.questions import TERMINAL_KEY, find_reported_question
from sot_tui.screens.base_screen import OPENING, ActionGroup, BaseScreen, in_worker
from sot_tui.screens.checks.dialog import CheckDialog
from sot_tui.screens.checks.line_text import prefers_pull_request
from sot_tui.screens.checks.sending import send_failure
from sot_tui.screens.dialogs.full_screen_question import FullScreenQuestionScreen
from sot_tui.screens.list import accepted, answering
from sot_tui.screens.merges import follow_up, obstacle_text, unblocking
from sot_tui.screens.merges.target_picker import PredecessorPicker
from sot_tui.screens.planned import task_actions
from sot_tui.screens.prompts.bar import PromptBoxWithQueueSummary
from sot_tui.screens.prompts.recipients import explain_why_cannot_write_to, get_prompt_draft
from sot_tui.screens.prompts.sending import wait_until_queued
from sot_tui.screens.pulls.feedback_dialog import PullRequestFeedbackDialog
from sot_tui.screens.reviews.review_pass import ReviewPass, Verdict
lazy from sot_tui.git.status import GitStatus
lazy from sot_tui.screens.results.page import TaskPage

_ON_PLANNED = {"accept_task": "run_again", "reply": "open", "end": "end"}
"""The list's action that each decision stands for, on a task that could not start."""
_PLANNED_LABELS = {"accept_task": "start now", "reply": "edit", "end": "remove"}
_FEEDBACK_STEPS = frozenset({Step.SEND_BACK, Step.MOVE, Step.RESTORE})
_DECISIONS = frozenset({"accept_task", "reply", "feedback", "target", "end"})


class TaskDecisions(ActionGroup):
    """Decides about the task `key`.

    `get_read_work` returns the work as the user has read it, or None if it could not be read. `go_to` opens another
    task or, given None, the end of the round.
    """

    def __init__(
        self,
        screen: BaseScreen[None],
        key: str,
        review_pass: ReviewPass,
        get_read_work: Callable[[], GitStatus | None],
        go_to: Callable[[AgentListEntry | None], None],
        page: TaskPage,
    ) -> None:
        super().__init__(screen)
        self._page = page
        self._key = key
        self._pass = review_pass
        self._get_read_work = get_read_work
        self._go_to = go_to
        self.prompt_bar: PromptBoxWithQueueSummary | None = None
        """The prompt box; None until the user first replies."""

    @property
    def _line(self) -> AgentListEntry | None:
        return self.machine_state.find_agent_list_entry(self._key)

    def go_on(self, line: AgentListEntry, verdict: Verdict) -> None:
        """Record the verdict and open the next task. An agent without a task's page stays on the screen.

        `line` is the decided task's entry as it was before the decision.
        """
        if not line.has_page:
            return
        self._pass.record(line, verdict)
        # With a single task there is nothing to sum up, and its page is where the agent's new work will show.
        if verdict is not Verdict.SENT_BACK or self._pass.has_other_tasks(self._key):
            if verdict is not Verdict.ACCEPTED:
                self._pass.waited_until = monotonic()
            self._go_to(self._pass.find_next(self._key))

    # -- accepting, skipping and rejecting -----------------------------------------------------------------------------

    def action_accept_task(self) -> None:
        line = self._line
        work = self._get_read_work()
        # While a prompt is being sent, the last task is still on the screen, so the user has not seen this one.
        if self.dashboard.typed_at < self._pass.waited_until:
            key = key_label_for("accept_task", KeyContext.CHANGES)
            self.machine_state.show_error(f"You pressed {key} before this task was shown, so it is not accepted")
        elif line and line.agent.planned_task:
            self._act_on_planned_task(line, "accept_task")
        elif line and work:
            self.dashboard.last_outcome = None  # the status line is about an earlier task
            accepted.accept(self.machine_state, line, work)
            if line.is_blocked:
                self.machine_state.show_error(f"Accepted, but it cannot land. {obstacle_text.describe_way_on(line)}")
            else:
                self.go_on(line, Verdict.ACCEPTED)

    def skip(self) -> None:
        line = self._line
        if line and self._pass.is_waiting(line):
            self._pass.record(line, Verdict.SKIPPED)
        self._go_to(self._pass.find_next(self._key))

    @in_worker(OPENING)
    async def action_end(self) -> None:
        """Reject the task. That deletes nothing and can be undone, so it is not confirmed."""
        state = self.machine_state
        line = self._line
        if line is None:
            return
        if line.agent.planned_task:
            self._act_on_planned_task(line, "end")
            return
        if not await accepted.reject(state, line):
            return
        undo = key_label_for("undo", KeyContext.CHANGES)
        state.show_success(accepted.describe_rejection(state, line, f"Nothing is deleted, and {undo} takes that back"))
        self.go_on(line, Verdict.REJECTED)

    def _find_task_to_undo(self) -> AgentListEntry | None:
        """Return the task of the last decision or, before the first, this one if it is accepted or rejected."""
        last = self._pass.last_decided
        if last:
            return self.dashboard.local.find_agent_list_entry(last.key)
        line = self._line
        return line if line and (accepted.is_accepted(line) or accepted.is_rejected(line)) else None

    @in_worker(OPENING)
    async def action_undo(self) -> None:
        """Take back the last decision, and show its task again."""
        line = self._find_task_to_undo()
        last = self._pass.last_decided
        if line is None:
            return
        is_skip = last is not None and last.verdict is Verdict.SKIPPED
        if is_skip or await accepted.take_back(self.dashboard.local, line):
            self._pass.forget_last()
            self._go_to(line)

    @in_worker(OPENING)
    async def _act_on_planned_task(self, line: AgentListEntry, name: str) -> None:
        """Start, edit or remove a planned task as the list would. Go on only if that has changed the task."""
        await task_actions.run_action(self._screen, _ON_PLANNED[name], [line])
        current = self._line
        if current is None or current.agent.planned_task != line.agent.planned_task:
            self.go_on(line, Verdict.REJECTED if name == "end" else Verdict.SENT_BACK)

    # -- answering and sending back ------------------------------------------------------------------------------------

    @in_worker(OPENING)
    async def action_reply(self) -> None:
        line = self._line
        if line is None:
            return
        if line.agent.planned_task:
            self._act_on_planned_task(line, "reply")
        elif self._has_open_dialog(line):
            await self._answer_dialog(line)
        else:
            await self._open_prompt_box(line)

    def _has_open_dialog(self, line: AgentListEntry) -> bool:
        return line.state is State.BLOCKED and line.agent.has_open_dialog(self.machine_state.now())

    async def _answer_dialog(self, line: AgentListEntry) -> None:
        state = self.machine_state
        reported = find_reported_question(line.agent, state.now())
        question = await sending.fetch_question(state, line, reported, whole=True)
        if isinstance(question, CommandOutcome):
            state.show_command_result(question)
            return
        key = await self._screen.push_screen_and_await_result(FullScreenQuestionScreen(state, line, question))
        answer = question.answer_for_key(key)
        if key == TERMINAL_KEY:
            back = key_label_for("back", KeyContext.CHANGES)
            state.show_error(f"Only its terminal can answer this. Press {back} and then {key_label_for('open')}")
        elif answer and await answering.confirm_and_send_answer(self._screen, line, question, answer):
            self.go_on(line, Verdict.SENT_BACK)

    async def _open_prompt_box(self, line: AgentListEntry) -> None:
        if self.prompt_bar is None:
            self.prompt_bar = PromptBoxWithQueueSummary(
                self.dashboard.local, self._screen.refresh_on_clock_tick, self._go_on_when_sent
            )
            await self._screen.mount(self.prompt_bar, before="#message")
        await self.prompt_bar.open(get_prompt_draft(self.dashboard.local, [line]))

    def close_prompt_box(self) -> None:
        """Take the prompt box off the screen. What is typed in it stays as a draft."""
        if self.prompt_bar:
            self.prompt_bar.forward_action_to_prompt_box("back")
            self.prompt_bar.remove()
            self.prompt_bar = None

    def _go_on_when_sent(self, sending_prompt: asyncio.Task[bool]) -> None:
        line = self._line
        if line:
            self.go_on_after(line, sending_prompt)

    @in_worker(OPENING)
    async def go_on_after(self, line: AgentListEntry, sending_text: asyncio.Task[bool]) -> None:
        """Open the next task once a prompt is queued. Keys wait until then, since they are meant for that task."""
        if await wait_until_queued(self.machine_state, line, sending_text) and self._screen.is_open:
            self.go_on(line, Verdict.SENT_BACK)

    @in_worker(OPENING)
    async def action_feedback(self) -> None:
        """Send a failed check or merge back. Otherwise show the check or the pull request's feedback."""
        state = self.machine_state
        line = self._line
        if line is None:
            return
        if line.is_blocked:
            await self._unblock(line)
            return
        merge = find_unresolved_merge(state.fleet.merges, line.agent.id)
        if merge and line.task_status and line.task_status.cause is Cause.DID_NOT_LAND:
            outcome = await follow_up.send_back(self._screen, state, merge)
            if outcome:
                state.show_command_result(outcome)
            was_sent = outcome is not None and outcome.succeeded
        elif self._has_failure_to_send(line):
            was_sent = await self._send_failure(line)
        else:
            kind = PullRequestFeedbackDialog if prefers_pull_request(line, state.now()) else CheckDialog
            dialog: BaseScreen[bool] = kind(state, self._key)
            was_sent = await self._screen.push_screen_and_await_result(dialog)
        if was_sent:
            self.go_on(line, Verdict.SENT_BACK)

    async def _unblock(self, line: AgentListEntry) -> None:
        step, outcome = await unblocking.unblock(self.machine_state, line)
        self.machine_state.show_command_result(outcome)
        current = self._line
        if not outcome.succeeded or current is None:
            return
        if step is Step.SEND_BACK:
            self.go_on(line, Verdict.SENT_BACK)
        elif accepted.is_accepted(current):
            self.go_on(line, Verdict.ACCEPTED)
        else:
            self._go_to(current)  # it is read again, so that an acceptance is about the files as they are now

    @in_worker(OPENING)
    async def action_target(self) -> None:
        """Ask which tasks this one goes on from, and make it follow just those."""
        state = self.machine_state
        line = self._line
        if line is None:
            return
        candidates = predecessors.list_candidates(state.fleet, line.agent, self._page.last_answer, state.now())
        if not candidates:
            state.show_error("This project has no other finished task that it could build on")
            return
        picker = PredecessorPicker(state, quote_title(line.title), candidates)
        chosen = await self._screen.push_screen_and_await_result(picker)
        if chosen is None:
            return
        outcome = await unblocking.go_on_from(state, line, chosen.added, chosen.removed)
        current = self._line
        if outcome.succeeded and chosen.added:
            self.go_on(line, Verdict.SENT_BACK)
        elif outcome.succeeded and current:
            self._go_to(current)  # it is read again, so that an acceptance is about the files as they are now
        state.show_command_result(outcome)

    def _has_failure_to_send(self, line: AgentListEntry) -> bool:
        """Return whether the task waits because of a failed check. Its page then shows the output."""
        has_failed = line.task_status is not None and line.task_status.cause is Cause.CHECK_FAILED
        return has_failed and not prefers_pull_request(line, self.machine_state.now())

    async def _send_failure(self, line: AgentListEntry) -> bool:
        state = self.machine_state
        output = await state.client.run_command(ReadCheckOutput(line.agent.id))
        has_prompt = bool(output.fix_prompt)
        reason = output.error or follow_up.explain_why_fix_cannot_be_requested(state, self._key, has_prompt=has_prompt)
        if reason or line.check is None:
            state.show_error(reason)
            return False
        return await send_failure(state, line, line.check, output.fix_prompt)

    # -- the key line --------------------------------------------------------------------------------------------------

    def explain_why_unavailable(self, name: str) -> str:
        """Return why a decision about this task is refused, or "" if it is possible or `name` is no decision."""
        if name == "undo":
            return self._explain_why_nothing_can_be_undone()
        if name not in _DECISIONS:
            return ""
        line = self._line
        if line is None:
            return "It is no longer in the list"
        if line.agent.planned_task:
            return "" if name in _ON_PLANNED else f"{line.caption} has not started"
        if name == "accept_task":
            return self._explain_why_it_cannot_be_accepted(line)
        if name == "end":
            return self._explain_why_it_cannot_be_rejected(line)
        if name == "target" and not (line.task_status and line.has_page):
            return f"{line.caption} has not finished"
        if name == "reply" and not self._has_open_dialog(line):
            return explain_why_cannot_write_to(line)
        return ""

    def _explain_why_it_cannot_be_accepted(self, line: AgentListEntry) -> str:
        if not (line.has_result and line.task_status):
            return "Only a finished task can be accepted"
        if line.task_status.phase is Phase.LANDED:
            return f"{line.caption} has been merged"
        return "" if self._get_read_work() else "Its changes have not been read, so they cannot be accepted"

    def _explain_why_it_cannot_be_rejected(self, line: AgentListEntry) -> str:
        back = key_label_for("back", KeyContext.CHANGES)
        how_to_end = f"To end or remove it, press {back} and then {key_label_for('end')}"
        if accepted.is_rejected(line):
            return f"{line.caption} is rejected already. {how_to_end}"
        # Rejecting stops an agent at work, which cannot be undone, so that needs the list's confirmation.
        if not (line.task_status and line.has_page):
            return f"{line.caption} has no result to reject. {how_to_end}"
        return ""

    def _explain_why_nothing_can_be_undone(self) -> str:
        last = self._pass.last_decided
        line = self._find_task_to_undo()
        if line is None:
            return "There is nothing to undo"
        if last and last.verdict is Verdict.SENT_BACK:
            return f"What you sent to {line.caption} cannot be taken back"
        return ""

    def list_most_useful_actions(self) -> tuple[str, ...]:
        """Return the actions for the task's next step, the likeliest first."""
        line = self._line
        if line is None or line.task_status is None:
            return ()
        usual: tuple[str, ...] = ("accept_task", "next_waiting", "send", "untested", "comment", "reply", "end")
        if self.has_proposed_predecessor():
            usual = ("accept_task", "target", *usual[1:])
        if line.task_status.step in {Step.ANSWER, Step.CONTINUE}:
            return ("reply", *usual)
        return ("feedback", *usual) if line.task_status.step in _FEEDBACK_STEPS else usual

    def has_proposed_predecessor(self) -> bool:
        state = self.machine_state
        line = self._line
        return bool(line and predecessors.list_proposed(state.fleet, line.agent, self._page.last_answer, state.now()))

    def may_need_other_work(self) -> bool:
        """Return whether going on from another task is likely enough to get a key hint."""
        line = self._line
        needs_user = line is not None and line.task_status is not None and line.task_status.phase is Phase.NEEDS_YOU
        return needs_user or self.has_proposed_predecessor()

    def has_feedback(self) -> bool:
        line = self._line
        if line is None or line.task_status is None:
            return False
        return line.task_status.step in _FEEDBACK_STEPS or (line.check is not None and needs_a_look(line.check))

    def find_label(self, name: str) -> str:
        """Return the key line's words for an action, or "" for its usual ones."""
        line = self._line
        if line is None or line.task_status is None:
            return ""
        if line.agent.planned_task:
            return _PLANNED_LABELS.get(name, "")
        if name == "reply" and line.task_status.step is Step.ANSWER:
            return "answer"
        if name != "feedback":
            return ""
        if line.is_blocked:
            return obstacle_text.label_key(line)
        if line.task_status.cause is Cause.DID_NOT_LAND or self._has_failure_to_send(line):
            return "send back"
        return "feedback" if prefers_pull_request(line, self.machine_state.now()) else ""
