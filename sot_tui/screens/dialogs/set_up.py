"""Dialogs that set up push notifications, and hooks for agents running outside the dashboard.

Each is offered once if it is missing. Both belong to the account that runs the dashboard, so the engine is not
involved. Nothing is written or sent until the user confirms.
"""

from __future__ import annotations

import os
import re
from asyncio import to_thread
from typing import TYPE_CHECKING

from textual import on
from textual.widgets import Input

from sot_tui.base import paths, user_input
from sot_tui.base.errors import SotError
from sot_tui.engine.client import CommandOutcome
from sot_tui.fleet.user_marks import SCREEN
from sot_tui.fleet.values import EngineRole
from sot_tui.history import wording
from sot_tui.hooks import disabled_hooks, install_targets
from sot_tui.notify import settings
from sot_tui.screens import show
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.widgets.field import TextField
from sot_tui.setup import other_terminals
from sot_tui.setup.other_terminals import SetupComponent

if TYPE_CHECKING:
    from textual.app import App

    from sot_tui.comm.home import CommHome
    from sot_tui.hooks.install_targets import InstallTarget
    from sot_tui.screens.window_state import WindowState
    from sot_tui.setup.other_terminals import SetupPlan

SERVER = "https://ntfy.sh"
_ADDRESS = re.compile(r"https?://[^\s/]+/\S+")
_OFFERS = {"hooks": "H for other terminals", "pushes": "P for phone pushes"}
"""Keep these short: together they must fit on one 50-column line."""
_UPDATE_OFFER = "H to update the Claude Code plugin"
_GRANTED_PERMISSIONS = {
    SetupComponent.PLUGIN: "Claude Code join and read its messages unasked",
    SetupComponent.SANDBOX_RULES: "Codex message from outside its sandbox",
}


async def offer_missing_setup(window_state: WindowState, home: CommHome) -> None:
    """Suggest hook or push setup if it is missing and was never offered, unless another message is showing.

    An outdated plugin is reported at every start, because it may no longer deliver prompts.
    """
    new = [name for name in _OFFERS if not window_state.marks.get_string(name)]
    missing = await to_thread(lambda: [name for name in new if _is_setup_step_missing(home, name)])
    is_outdated = await to_thread(other_terminals.is_plugin_outdated, home, os.environ)
    if is_outdated and not (window_state.last_outcome or window_state.fleet.faults):
        window_state.setup_hints = {"hooks": _UPDATE_OFFER}
        window_state.update_marks(SCREEN, hooks="offered")
    elif (
        missing
        and window_state.fleet.stance is EngineRole.HOST
        and not (window_state.last_outcome or window_state.fleet.faults)
    ):
        window_state.setup_hints = {name: _OFFERS[name] for name in missing}
        window_state.update_marks(SCREEN, **dict.fromkeys(missing, "offered"))


def _is_setup_step_missing(home: CommHome, name: str) -> bool:
    if name == "hooks":
        return bool(_targets_without_hooks(home, notify=False))
    return not (_why_push_setup_unavailable() or settings.read_push_target(home, os.environ))


def _targets_without_hooks(home: CommHome, *, notify: bool) -> list[InstallTarget]:
    return [
        target
        for target in install_targets.existing_install_targets(os.environ)
        if install_targets.lacks_hooks(home, target, notify=notify)
    ]


def _format_agent_names(targets: list[InstallTarget]) -> str:
    return ", ".join(dict.fromkeys(target.table.name for target in targets))


async def confirm_hook_setup(app: App[object], window_state: WindowState, home: CommHome) -> None:
    """Preview `sot-tui setup` and ask for confirmation. A worker applies it, so that input is not blocked."""
    notify = await to_thread(settings.read_push_target, home, os.environ) is not None
    plan = await to_thread(other_terminals.plan_setup, home, os.environ, notify=notify)
    if plan.is_empty:
        if plan.problems:
            window_state.show_error(". ".join(plan.problems))
        elif await to_thread(install_targets.existing_install_targets, os.environ):
            window_state.show_success(". ".join(("Your other terminals are already set up", *plan.notes)))
        else:
            window_state.show_error("No agent has settings on this machine yet. Run one once, then press H")
        return

    async def apply() -> None:
        _report_outcome(window_state, "hooks", await to_thread(_apply_setup_plan, home, plan))

    def answered(yes: int | None) -> None:
        if yes:
            app.run_worker(apply(), exit_on_error=False)

    app.push_screen(
        ConfirmDialog(window_state, "Set up your other terminals?", _summarize_setup_plan(plan), "Set up"), answered
    )


def _summarize_setup_plan(plan: SetupPlan) -> tuple[tuple[str, str], ...]:
    """Summarize a setup plan for the confirmation dialog. With four agents, it fits in 50 by 20 cells."""
    parts = {part for change in plan.changes for part in change.parts}
    added = [part.label for part in SetupComponent if part in parts] + ["script names"] * bool(plan.scripts)
    folders = [change.target.folder for change in plan.changes] + [plan.scripts] * bool(plan.scripts)
    rights = [text for part, text in _GRANTED_PERMISSIONS.items() if part in parts]
    lines = (
        ("Adds", ", ".join(added).capitalize()),
        ("In", ", ".join(map(wording.abbreviate_home, folders))),
        ("Lets", "; ".join(rights)),
        ("Undo", "sot-tui setup --remove"),
    )
    return tuple(line for line in lines if line[1])


def _apply_setup_plan(home: CommHome, plan: SetupPlan) -> CommandOutcome:
    try:
        result = other_terminals.apply_plan(home, os.environ, plan)
    except SotError as error:
        return CommandOutcome(good=False, sentence=error.message)
    names = _format_agent_names([change.target for change in result.done])
    done = (
        [f"Set up {names}. Restart running agents"] if names else [] if result.problems else ["Added the script names"]
    )
    problems = (*plan.problems, *result.problems)
    messages = (*done, *problems, *result.next_steps, *plan.notes)
    return CommandOutcome(not problems, ". ".join(message.removesuffix(".") for message in messages))


def _install_hooks(home: CommHome, targets: list[InstallTarget], *, notify: bool) -> CommandOutcome:
    installed, errors = [], []
    for target in targets:
        try:
            install_targets.install(home, target, notify=notify)
        except SotError as error:
            errors.append(f"{target.table.name}: {error.message}")
        else:
            installed.append(target)
            errors += [
                f"But {off.reason}; next: {off.fix}"
                for off in disabled_hooks.find_hook_blockers(home, target.environ, target.table)
            ]
    added = (
        [f"Added hooks to {_format_agent_names(installed)}. Restart running agents to use them"] if installed else []
    )
    steps = dict.fromkeys(target.table.after_install for target in installed if target.table.after_install)
    return CommandOutcome(not errors, ". ".join((*added, *errors, *steps)))


def _report_outcome(window_state: WindowState, name: str, outcome: CommandOutcome) -> None:
    if outcome.good:
        window_state.setup_hints.pop(name, None)
    window_state.show_outcome(outcome)


def _why_push_setup_unavailable() -> str:
    if settings.is_disabled(os.environ):
        return "Pushes are turned off here by STEWARD_NTFY_DISABLED"
    name = settings.topic_override_env_var(os.environ)
    if name == "SOT_WORKSPACE_ID":
        return "Set up pushes from a dashboard outside an agent's terminal"
    return name and f"Pushes are already set up by {name}. To try them, run sot-tui notify test"


class PushSetupDialog(ConfirmDialog):
    """The confirmation dialog for push notifications, with an editable ntfy address."""

    DEFAULT_CSS = "PushSetupDialog TextField#address { background: $foreground 10%; margin: 0 0 1 0; }"

    def __init__(self, window_state: WindowState, saved_address: str, lacking: list[InstallTarget]) -> None:
        also = f"; hooks and skills for {_format_agent_names(lacking)}" if lacking else ""
        lines = (
            ("Phone", "Subscribe to this address in the ntfy app. Anyone who knows it can read along."),
            ("Sends", "A test now; then your agents' questions, results and messages."),
            ("Saves", f"The address in {wording.abbreviate_home(paths.ntfy_url_file(os.environ))}{also}."),
        )
        question = "Pushes are on. Change or test them?" if saved_address else "Send pushes to your phone?"
        super().__init__(window_state, question, lines, "Save and test")
        self.address = saved_address or f"{SERVER}/sot-{os.urandom(10).hex()}"

    def on_mount(self) -> None:
        """Add the address field below the question."""
        self.mount(TextField(self.address, id="address", compact=True), after="#confirm-question")

    @on(Input.Changed)
    def _validate_ntfy_address(self, event: Input.Changed) -> None:
        self.address = user_input.strip_pasted_value(event.value)
        self.query_one("#confirm-yes").disabled = is_invalid = not _ADDRESS.fullmatch(self.address)
        text = "Type an address like https://server/topic" if is_invalid else self._question
        self.set_text("confirm-question", show.safe_content(text, "b"))

    @on(Input.Submitted)
    def _focus_confirm_button(self) -> None:
        self.set_focus(self.query_one("#confirm-yes"))


async def confirm_push_setup(app: App[object], window_state: WindowState, home: CommHome) -> None:
    """Ask for a push notification address, then save it and send a test in a background worker."""
    if reason := _why_push_setup_unavailable():
        window_state.show_success(reason)
        return
    lacking = [
        target for target in await to_thread(_targets_without_hooks, home, notify=True) if target.table.push_hooks
    ]
    saved_address = await to_thread(settings.read_saved_topic, home, os.environ)
    dialog = PushSetupDialog(window_state, saved_address, lacking)

    async def save() -> None:
        window_state.show_success("Sending a test push …")
        _report_outcome(window_state, "pushes", await to_thread(_save_and_test_push, home, dialog.address, lacking))

    def answered(yes: int | None) -> None:
        if yes:
            app.run_worker(save(), exit_on_error=False)

    app.push_screen(dialog, answered)


def _save_and_test_push(home: CommHome, address: str, lacking: list[InstallTarget]) -> CommandOutcome:
    from sot_tui.notify import sample_push  # noqa: PLC0415  (most users do not use push notifications)

    try:
        settings.save_topic(home, os.environ, address)
    except OSError as error:
        return CommandOutcome(
            good=False, sentence=f"Could not save {paths.ntfy_url_file(os.environ)}: {error.strerror}"
        )
    hooks_outcome = _install_hooks(home, lacking, notify=True)
    sent, _, _ = sample_push.send_test_push(
        home, os.environ, settings.read_push_target(home, os.environ) or settings.PushTarget(address, "")
    )
    reason = sent.failure if sent.status or sent.cause else "the server did not answer"
    summary = "Pushes are on, and a test was sent" if sent.delivered else f"Saved, but {reason}. Press P to try again"
    return CommandOutcome(
        sent.delivered and hooks_outcome.good, ". ".join(filter(None, (summary, hooks_outcome.sentence)))
    )
