"""Setup from the dashboard: hooks for agents in other terminals, and push notifications.

Each is offered once if it is missing. Both belong to the account that runs this window, so the engine is not involved.
Nothing is written or sent until the user confirms.
"""

from __future__ import annotations

import os
import re
from asyncio import to_thread
from typing import TYPE_CHECKING

from textual import on
from textual.widgets import Input

from sot_tui.base import paths, typed_values
from sot_tui.base.errors import SotError
from sot_tui.engine.client import Outcome
from sot_tui.fleet.own_marks import SCREEN
from sot_tui.fleet.values import Stance
from sot_tui.history import wording
from sot_tui.hooks import disabled_hooks, install_targets
from sot_tui.notify import settings
from sot_tui.screens import show
from sot_tui.screens.dialogs.confirm import Confirm
from sot_tui.screens.widgets.field import Field
from sot_tui.setup import other_terminals
from sot_tui.setup.other_terminals import Part

if TYPE_CHECKING:
    from textual.app import App

    from sot_tui.comm.home import Home
    from sot_tui.hooks.install_targets import Target
    from sot_tui.screens.desk import Desk
    from sot_tui.setup.other_terminals import Plan

SERVER = "https://ntfy.sh"
_ADDRESS = re.compile(r"https?://[^\s/]+/\S+")
_OFFERS = {"hooks": "H for other terminals", "pushes": "P for phone pushes"}
"""Keep these short: together they must fit on one 50-column line."""
_UPDATE = "H to update the Claude Code plugin"
_RIGHTS = {
    Part.PLUGIN: "Claude Code join and read its messages unasked",
    Part.SANDBOX_RULES: "Codex message from outside its sandbox",
}


async def offer(desk: Desk, home: Home) -> None:
    """Suggest setup steps that are missing and were never offered, unless the message line is in use.

    An outdated plugin is reported at every start, because it may no longer deliver prompts.
    """
    new = [name for name in _OFFERS if not desk.marks.text(name)]
    missing = await to_thread(lambda: [name for name in new if _is_missing(home, name)])
    is_outdated = await to_thread(other_terminals.is_outdated, home, os.environ)
    if is_outdated and not (desk.said or desk.fleet.faults):
        desk.offers = {"hooks": _UPDATE}
        desk.mark(SCREEN, hooks="offered")
    elif missing and desk.fleet.stance is Stance.HOST and not (desk.said or desk.fleet.faults):
        desk.offers = {name: _OFFERS[name] for name in missing}
        desk.mark(SCREEN, **dict.fromkeys(missing, "offered"))


def _is_missing(home: Home, name: str) -> bool:
    if name == "hooks":
        return bool(_lacking(home, notify=False))
    return not (_why_no_pushes() or settings.target(home, os.environ))


def _lacking(home: Home, *, notify: bool) -> list[Target]:
    return [
        target
        for target in install_targets.present(os.environ)
        if install_targets.lacks_hooks(home, target, notify=notify)
    ]


def _names(targets: list[Target]) -> str:
    return ", ".join(dict.fromkeys(target.table.name for target in targets))


async def hooks(app: App[object], desk: Desk, home: Home) -> None:
    """Preview `sot-tui setup` and ask for confirmation. A worker applies it, so that input is not blocked."""
    notify = await to_thread(settings.target, home, os.environ) is not None
    plan = await to_thread(other_terminals.plan, home, os.environ, notify=notify)
    if plan.is_empty:
        if plan.problems:
            desk.refuse(". ".join(plan.problems))
        elif await to_thread(install_targets.present, os.environ):
            desk.tell(". ".join(("Your other terminals are already set up", *plan.notes)))
        else:
            desk.refuse("No agent has settings on this machine yet. Run one once, then press H")
        return

    async def apply() -> None:
        _report(desk, "hooks", await to_thread(_apply, home, plan))

    def answered(yes: int | None) -> None:
        if yes:
            app.run_worker(apply(), exit_on_error=False)

    app.push_screen(Confirm(desk, "Set up your other terminals?", _preview(plan), "Set up"), answered)


def _preview(plan: Plan) -> tuple[tuple[str, str], ...]:
    """Summarize a setup plan for the confirmation dialog. With four agents, it fits in 50 by 20 cells."""
    parts = {part for change in plan.changes for part in change.parts}
    added = [part.label for part in Part if part in parts] + ["script names"] * bool(plan.scripts)
    folders = [change.target.folder for change in plan.changes] + [plan.scripts] * bool(plan.scripts)
    rights = [text for part, text in _RIGHTS.items() if part in parts]
    lines = (
        ("Adds", ", ".join(added).capitalize()),
        ("In", ", ".join(map(wording.path, folders))),
        ("Lets", "; ".join(rights)),
        ("Undo", "sot-tui setup --remove"),
    )
    return tuple(line for line in lines if line[1])


def _apply(home: Home, plan: Plan) -> Outcome:
    try:
        result = other_terminals.apply(home, os.environ, plan)
    except SotError as error:
        return Outcome(good=False, sentence=error.sentence)
    names = _names([change.target for change in result.done])
    done = (
        [f"Set up {names}. Restart running agents"] if names else [] if result.problems else ["Added the script names"]
    )
    problems = (*plan.problems, *result.problems)
    messages = (*done, *problems, *result.next_steps, *plan.notes)
    return Outcome(not problems, ". ".join(message.removesuffix(".") for message in messages))


def _install(home: Home, targets: list[Target], *, notify: bool) -> Outcome:
    installed, errors = [], []
    for target in targets:
        try:
            install_targets.install(home, target, notify=notify)
        except SotError as error:
            errors.append(f"{target.table.name}: {error.sentence}")
        else:
            installed.append(target)
            errors += [
                f"But {off.why}; next: {off.step}" for off in disabled_hooks.off(home, target.environ, target.table)
            ]
    added = [f"Added hooks to {_names(installed)}. Restart running agents to use them"] if installed else []
    steps = dict.fromkeys(target.table.after_install for target in installed if target.table.after_install)
    return Outcome(not errors, ". ".join((*added, *errors, *steps)))


def _report(desk: Desk, name: str, outcome: Outcome) -> None:
    if outcome.good:
        desk.offers.pop(name, None)
    desk.say(outcome)


def _why_no_pushes() -> str:
    if settings.is_disabled(os.environ):
        return "Pushes are turned off here by STEWARD_NTFY_DISABLED"
    name = settings.overruled_by(os.environ)
    if name == "SOT_WORKSPACE_ID":
        return "Set up pushes from a dashboard outside an agent's terminal"
    return name and f"Pushes are already set up by {name}. To try them, run sot-tui notify test"


class Pushes(Confirm):
    """The confirmation dialog for push notifications, with an editable ntfy address."""

    DEFAULT_CSS = "Pushes Field#address { background: $foreground 10%; margin: 0 0 1 0; }"

    def __init__(self, desk: Desk, saved_address: str, lacking: list[Target]) -> None:
        also = f"; hooks and skills for {_names(lacking)}" if lacking else ""
        lines = (
            ("Phone", "Subscribe to this address in the ntfy app. Anyone who knows it can read along."),
            ("Sends", "A test now; then your agents' questions, results and messages."),
            ("Saves", f"The address in {wording.path(paths.topic_file(os.environ))}{also}."),
        )
        question = "Pushes are on. Change or test them?" if saved_address else "Send pushes to your phone?"
        super().__init__(desk, question, lines, "Save and test")
        self.address = saved_address or f"{SERVER}/sot-{os.urandom(10).hex()}"

    def on_mount(self) -> None:
        """Add the address field below the question."""
        self.mount(Field(self.address, id="address", compact=True), after="#confirm-question")

    @on(Input.Changed)
    def _changed(self, event: Input.Changed) -> None:
        self.address = typed_values.bare(event.value)
        self.query_one("#confirm-yes").disabled = is_invalid = not _ADDRESS.fullmatch(self.address)
        text = "Type an address like https://server/topic" if is_invalid else self._question
        self.put("confirm-question", show.words(text, "b"))

    @on(Input.Submitted)
    def _submitted(self) -> None:
        self.set_focus(self.query_one("#confirm-yes"))


async def pushes(app: App[object], desk: Desk, home: Home) -> None:
    """Ask for a push notification address, then save it and send a test in a background worker."""
    if reason := _why_no_pushes():
        desk.tell(reason)
        return
    lacking = [target for target in await to_thread(_lacking, home, notify=True) if target.table.push_hooks]
    saved_address = await to_thread(settings.kept_topic, home, os.environ)
    dialog = Pushes(desk, saved_address, lacking)

    async def save() -> None:
        desk.tell("Sending a test push …")
        _report(desk, "pushes", await to_thread(_save, home, dialog.address, lacking))

    def answered(yes: int | None) -> None:
        if yes:
            app.run_worker(save(), exit_on_error=False)

    app.push_screen(dialog, answered)


def _save(home: Home, address: str, lacking: list[Target]) -> Outcome:
    from sot_tui.notify import sample_push  # noqa: PLC0415  (most users do not use push notifications)

    try:
        settings.keep_topic(home, os.environ, address)
    except OSError as error:
        return Outcome(good=False, sentence=f"Could not save {paths.topic_file(os.environ)}: {error.strerror}")
    hooks_outcome = _install(home, lacking, notify=True)
    sent, _, _ = sample_push.push(home, os.environ, settings.target(home, os.environ) or settings.Target(address, ""))
    reason = sent.failure if sent.status or sent.cause else "the server did not answer"
    summary = "Pushes are on, and a test was sent" if sent.delivered else f"Saved, but {reason}. Press P to try again"
    return Outcome(sent.delivered and hooks_outcome.good, ". ".join(filter(None, (summary, hooks_outcome.sentence))))
