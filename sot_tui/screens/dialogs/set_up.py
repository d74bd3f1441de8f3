"""Other terminals and pushes: offered once where they are missing, and set up by one key after a question.

Both belong to the account of this window, so no engine is asked. Nothing is written or sent before the person agrees.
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
"""Together they fit one line of 50 columns."""
_UPDATE = "H to update the Claude Code plugin"
_RIGHTS = {
    Part.PLUGIN: "Claude Code join and read its messages unasked",
    Part.SANDBOX_RULES: "Codex message from outside its sandbox",
}


async def offer(desk: Desk, home: Home) -> None:
    """Offer what is missing and was never offered, unless something else has the message line.

    A plugin of another version is pointed out at every start, because it may no longer deliver prompts.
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
    return [one for one in install_targets.present(os.environ) if install_targets.lacks_hooks(home, one, notify=notify)]


def _names(found: list[Target]) -> str:
    return ", ".join(dict.fromkeys(one.table.name for one in found))


async def hooks(app: App[object], desk: Desk, home: Home) -> None:
    """Preview `sot-tui setup` and ask; a worker does the rest, so that keys wait for the question alone."""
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
    """Return the dialog's lines; with four agents they fit 50 by 20 cells."""
    parts = {part for change in plan.changes for part in change.parts}
    added = [part.label for part in Part if part in parts] + ["script names"] * bool(plan.scripts)
    folders = [change.target.folder for change in plan.changes] + [plan.scripts] * bool(plan.scripts)
    rights = [words for part, words in _RIGHTS.items() if part in parts]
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
    sentences = (*done, *problems, *result.next_steps, *plan.notes)
    return Outcome(not problems, ". ".join(sentence.removesuffix(".") for sentence in sentences))


def _install(home: Home, found: list[Target], *, notify: bool) -> Outcome:
    done, faults = [], []
    for one in found:
        try:
            install_targets.install(home, one, notify=notify)
        except SotError as error:
            faults.append(f"{one.table.name}: {error.sentence}")
        else:
            done.append(one)
            faults += [f"But {off.why}; next: {off.step}" for off in disabled_hooks.off(home, one.environ, one.table)]
    added = [f"Added hooks to {_names(done)}. Restart running agents to use them"] if done else []
    steps = dict.fromkeys(one.table.after_install for one in done if one.table.after_install)
    return Outcome(not faults, ". ".join((*added, *faults, *steps)))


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
    """The question, with an address that can be changed."""

    DEFAULT_CSS = "Pushes Field#address { background: $foreground 10%; margin: 0 0 1 0; }"

    def __init__(self, desk: Desk, kept: str, lacking: list[Target]) -> None:
        also = f"; hooks and skills for {_names(lacking)}" if lacking else ""
        lines = (
            ("Phone", "Subscribe to this address in the ntfy app. Anyone who knows it can read along."),
            ("Sends", "A test now; then your agents' questions, results and messages."),
            ("Saves", f"The address in {wording.path(paths.topic_file(os.environ))}{also}."),
        )
        question = "Pushes are on. Change or test them?" if kept else "Send pushes to your phone?"
        super().__init__(desk, question, lines, "Save and test")
        self.address = kept or f"{SERVER}/sot-{os.urandom(10).hex()}"

    def on_mount(self) -> None:
        """Put the address below the question."""
        self.mount(Field(self.address, id="address", compact=True), after="#confirm-question")

    @on(Input.Changed)
    def _changed(self, event: Input.Changed) -> None:
        self.address = typed_values.bare(event.value)
        self.query_one("#confirm-yes").disabled = wrong = not _ADDRESS.fullmatch(self.address)
        words = "Type an address like https://server/topic" if wrong else self._question
        self.put("confirm-question", show.words(words, "b"))

    @on(Input.Submitted)
    def _submitted(self) -> None:
        self.set_focus(self.query_one("#confirm-yes"))


async def pushes(app: App[object], desk: Desk, home: Home) -> None:
    """Ask whether to save an address for pushes, as `hooks` does."""
    if why := _why_no_pushes():
        desk.tell(why)
        return
    lacking = [one for one in await to_thread(_lacking, home, notify=True) if one.table.push_hooks]
    kept = await to_thread(settings.kept_topic, home, os.environ)
    dialog = Pushes(desk, kept, lacking)

    async def save() -> None:
        desk.tell("Sending a test push …")
        _report(desk, "pushes", await to_thread(_save, home, dialog.address, lacking))

    def answered(yes: int | None) -> None:
        if yes:
            app.run_worker(save(), exit_on_error=False)

    app.push_screen(dialog, answered)


def _save(home: Home, address: str, lacking: list[Target]) -> Outcome:
    from sot_tui.notify import sample_push  # noqa: PLC0415  (most people push nothing)

    try:
        settings.keep_topic(home, os.environ, address)
    except OSError as error:
        return Outcome(good=False, sentence=f"Could not save {paths.topic_file(os.environ)}: {error.strerror}")
    hooked = _install(home, lacking, notify=True)
    sent, _, _ = sample_push.push(home, os.environ, settings.target(home, os.environ) or settings.Target(address, ""))
    why = sent.failure if sent.status or sent.cause else "the server did not answer"
    words = "Pushes are on, and a test was sent" if sent.delivered else f"Saved, but {why}. Press P to try again"
    return Outcome(sent.delivered and hooked.good, ". ".join(filter(None, (words, hooked.sentence))))
