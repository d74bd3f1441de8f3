"""Shows the output of an agent's check, sends a failure to the agent, and runs the check again."""

from collections.abc import Callable

from textual import work
from textual.containers import Vertical
lazy from textual.app import ComposeResult

from sot_tui.engine.client import CheckOutput, CommandOutcome, ReadCheckOutput, RunCheck, StopTries
from sot_tui.fleet.checks.current import get_check_to_show, list_held_by_same_cause
from sot_tui.fleet.checks.wording import describe_check, explain_check
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.checks.sending import send_failure
from sot_tui.screens.dialogs.project import open_project_dialog
from sot_tui.screens.list.accepted import is_rejected
from sot_tui.screens.merges import follow_up
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine
lazy from sot_tui.fleet.lifecycle.phases import TaskStatus
lazy from sot_tui.screens.window_state import MachineState


class CheckDialog(Dialog[bool]):
    """Follows the check of the agent with the list key `key`. The result is True if a failure was sent to it.

    `_output_of` is the check that the fetched output belongs to, so that the output of an earlier one is not mistaken
    for it.
    """

    KEY_CONTEXT = KeyContext.CHECK
    AUTO_FOCUS = "#check-output"
    HIDES_UNAVAILABLE_KEYS = True

    def __init__(self, machine_state: MachineState, key: str) -> None:
        super().__init__(machine_state)
        self._key = key
        self._viewer = TextViewer(id="check-output")
        self._output = CheckOutput()
        self._text = ""
        self._output_of: WorkCheck | None = None

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(id="check-title")
            yield show.SanitizedTextWidget(id="check-facts")
            yield self._viewer
            yield StatusMessageLine(self.machine_state)
            yield KeyHintLine(KeyContext.CHECK)

    @property
    def _check(self) -> WorkCheck | None:
        line = self.machine_state.find_agent_list_entry(self._key)
        return get_check_to_show(line.agent, self.machine_state.now()) if line else None

    def refresh_on_clock_tick(self) -> None:
        line = self.machine_state.find_agent_list_entry(self._key)
        check = self._check
        # A running check keeps writing, so its output is fetched again on every tick.
        is_outdated = check and (check != self._output_of or check.state is CheckState.CHECKING)
        if line and is_outdated and not any(worker.group == "check output" for worker in self.workers):
            self._fetch_output(line.agent.id, check)
        self._show()

    on_mount = refresh_from_agent_snapshot = refresh_on_clock_tick

    @work(group="check output", exit_on_error=False)
    async def _fetch_output(self, agent: str, check: WorkCheck | None) -> None:
        self._output = await self.machine_state.client.run_command(ReadCheckOutput(agent))
        self._output_of = None if self._output.error else check
        self._show()

    def _show(self) -> None:
        if not self._viewer.is_attached:
            return
        line = self.machine_state.find_agent_list_entry(self._key)
        check = self._check
        # The output of an earlier check is not shown as that of the current one.
        output = self._output if check == self._output_of or self._output.error else CheckOutput()
        # This dialog is about the check alone. The phase matters only because a rejected task has no landing ahead.
        task = line.task_status if line and is_rejected(line) else None
        state = describe_check(check, task)
        if state and check and check.is_final and check.max_tries > 1:
            state += f" in try {check.attempt} of {check.max_tries}"
        name = show.make_sanitized_content(line.caption if line else "It is no longer in the list", "b")
        self.set_widget_text("check-title", name + show.make_sanitized_content(f"  {state}", "$second"))
        facts = _describe_result(check, task, output)
        if (count := len(self._list_held_tasks())) > 1:
            key = key_label_for("reload", KeyContext.CHECK)
            facts = f"One cause holds {count} tasks, and {key} checks them all again. {facts}"
        self.set_widget_text("check-facts", show.make_sanitized_content(facts))
        is_running = check is not None and check.state is CheckState.CHECKING
        command_line = [f"$ {output.command}"] if output.command else []
        text = "\n".join((*command_line, *output.lines))
        # While the check runs, new output does not pull back a user who has scrolled up.
        if text != self._text and (self._viewer.is_vertical_scroll_end or not is_running):
            self._text = text
            self._viewer.show_text(text)
            self._viewer.scroll_end(animate=False)
        self.update_key_hint_line()

    def explain_why_action_unavailable(self, name: str) -> str:
        check = self._check
        reason = super().explain_why_action_unavailable(name)
        if reason:
            return reason
        if name in {"reply", "reload", "untested"} and check and check.will_retry:
            return "Another try is on its way to the agent"
        if name == "reply":
            has_prompt = check == self._output_of and bool(self._output.fix_prompt)
            return follow_up.explain_why_fix_cannot_be_requested(self.machine_state, self._key, has_prompt=has_prompt)
        return "It has no tries left" if name == "end" and not (check and check.has_tries_left) else ""

    @work(group=OPENING, exit_on_error=False)
    async def action_reply(self) -> None:
        line = self.machine_state.find_agent_list_entry(self._key)
        if line is None or self._output_of is None:
            return
        is_sent = await send_failure(self.machine_state, line, self._output_of, self._output.fix_prompt)
        if is_sent and self.is_active:
            self.dismiss(result=True)

    def action_reload(self) -> None:
        held = self._list_held_tasks()
        if len(held) > 1:
            self._check_again(held)
        else:
            self._send(RunCheck)

    def _list_held_tasks(self) -> list[str]:
        return list_held_by_same_cause(self.machine_state.fleet, self._check)

    @work(group=OPENING, exit_on_error=False)
    async def _check_again(self, agents: list[str]) -> None:
        outcomes = [await self.machine_state.client.run_command(RunCheck(agent)) for agent in agents]
        begun = CommandOutcome(succeeded=True, message=f"Checking {len(agents)} tasks again")
        self.machine_state.show_command_result(next((outcome for outcome in outcomes if not outcome.succeeded), begun))

    def action_untested(self) -> None:
        self._send(lambda agent: RunCheck(agent, find_untested=True))

    def action_end(self) -> None:
        self._send(StopTries)

    @work(group=OPENING, exit_on_error=False)
    async def _send(self, command: Callable[[str], RunCheck | StopTries]) -> None:
        line = self.machine_state.find_agent_list_entry(self._key)
        if line:
            await self.machine_state.run_and_report_about(line, command(line.agent.id))

    @work(group=OPENING, exit_on_error=False)
    async def action_set_up_project(self) -> None:
        line = self.machine_state.find_agent_list_entry(self._key)
        if line:
            await open_project_dialog(self, self.machine_state, line.agent.work_folder)


def _describe_result(check: WorkCheck | None, task: TaskStatus | None, output: CheckOutput) -> str:
    if check is None:
        run, project = (key_label_for(name, KeyContext.CHECK) for name in ("reload", "set_up_project"))
        return (
            f"Its work is not checked until you merge it. Press {run} to check it now, or {project} to check all turns."
        )
    if check.state is CheckState.AFTER_TURN:
        return "Its work is checked when it has finished a turn."
    notes = explain_check(check, task) if check.state is CheckState.PASSED else ""
    return output.error or ". ".join(filter(None, (notes, output.message)))
