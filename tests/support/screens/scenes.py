"""Simulated agents with terminals for the main screen's tests: a typical fifteen, and a crowd of forty."""

from contextlib import asynccontextmanager

from sot_tui.agents.report import BLOCKED, IDLE, REPORT, WORKING, StatusReport
from sot_tui.engine.client import (
    AnswerDialog,
    CommandOutcome,
    MarkTurnSeen,
    SendPrompt,
    SendPromptResult,
    SnoozeWaitingAgent,
    TerminalUnavailable,
)
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import capture_state_for_snooze
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.screens.app import SotApp
from tests.support.screens.fake_viewer import FakeViewer
from tests.support.screens.fleets import NOW, FakeClient, agents, entry, fleet, unread_summary
from tests.support.screens.real_engine import OpenDashboard, is_layout_stable

TYPICAL_AGENTS = {
    "infra": "? rm -r build && make build",
    "billing-wt-ledger": "? psql -f drop_amount.sql",
    "docs": "+ Every link works again",
    "billing": "* Splitting invoices",
    "mobile": "* Updating the map SDK",
    "mobile-wt-offline": "* Storing map tiles",
    "parser": "* Faster, try 7",
    "shop": "* New cart, step 3/9",
    "shop-wt-checkout": "~ for CI",
    "shop-wt-search": "* Running the tests",
    "docs-wt-french": "o",
    "infra-wt-staging": "o",
    "mobile-wt-tablet": "o",
    "parser-wt-fuzz": "-",
    "website": "o",
}
MANY_AGENTS = (
    {f"ask{number}": f"? make step{number}" for number in range(6)}
    | {"crash": "x"}
    | {f"done{number}": "+ The tests pass" for number in range(4)}
    | {f"busy{number:02}": "* Writing tests" for number in range(18)}
    | {f"idle{number:02}": "o" for number in range(11)}
)
AGENT_OUTPUT = (
    "> make clean leaves old files behind. Please fix it.\n\n\x1b[32m●\x1b[m \x1b[1mUpdate\x1b[m(Makefile)\n"
    "\x1b[31m    12 -  python -m build\n\x1b[32m    12 +  python -m build --outdir build/dist\x1b[m\n\n"
    "\x1b[32m●\x1b[m \x1b[1mBash\x1b[m(make test)\n  └ \x1b[33m214 passed\x1b[m in 8.31s\n\n"
)


def permission_dialog(command, columns=80):
    """Return the output with which Claude Code asks for permission to run a command."""
    return (
        f"\x1b[?25l\x1b[35m{'─' * columns}\n Bash command\x1b[m\n\n   {command}\n\n Do you want to proceed?\n"
        " ❯ 1. Yes\n"
        "   2. Yes, and don't ask again in this folder\n   3. No, and tell it what to do differently (esc)"
    )


def terminal(text, size=(80, 24)):
    return FakeViewer(text.replace("\n", "\r\n").encode(), size)


class Scene(FakeClient):
    """A fake client whose agents react to answers, snoozing and being marked as seen."""

    def __init__(self, activities):
        super().__init__(
            fleet(registry_entries=agents({"operator-box": entry(at=None)}), mail={"operator-box": unread_summary(0)})
        )
        self.opened = []
        self.answers[SendPrompt] = SendPromptResult(succeeded=True, delivered=True)
        for number, (name, activity) in enumerate(activities.items()):
            self.put(name, activity, age=3000 // (number + 1))

    def put(self, name, activity, age=0):
        """Add or update an agent. The first character of `activity` is its state, and the rest is its text.

        `?` asking, `*` working, `~` waiting, `+` finished, `o` idle, `x` crashed, `-` ended.
        """
        code = activity[0]
        text = activity[2:]
        handle = f"{name}-box"
        facts = {"+": {"state": "done", "done": True, "note": text}, "~": {"state": "waiting", "waiting": text}}
        fields = entry(at=age, workspace_id=name, root=f"/src/{name}", **facts.get(code, {"state": "idle"}))
        state, summary = {"?": (BLOCKED, f"Run {text}?"), "*": (WORKING, text)}.get(code, (IDLE, ""))
        report = StatusReport(state, summary, REPORT, NOW - age)
        row = RowSnapshot(
            name, name, name, f"/src/{name}", "claude", "ready", handle, report=report, is_agent=True, is_woken=True
        )
        viewer = self.viewers.setdefault(name, terminal(""))
        output = f"\x1b[H\x1b[2J{AGENT_OUTPUT}" + (
            permission_dialog(text, viewer.size[0]) if code == "?" else f"{name} says: {text}"
        )
        viewer.terminal.feed(output.replace("\n", "\r\n").encode(), 0.0)
        viewer.change()
        if code in "x-":
            reason = "it exited with 134" if code == "x" else "it was ended by signal 1 (ended at the dashboard)"
            row = row.replace(phase="ended_no_respawn", end_reason=reason, has_crashed=code == "x", since=NOW - age)
            self.viewers[name] = TerminalUnavailable(reason, viewer.terminal.snapshot(0.0), NOW - age)
        previous = self.fleet
        listed = {**previous.registry_entries, **agents({handle: fields})}
        mail = {**previous.mail, handle: unread_summary(0)}
        self.show(previous.replace(registry_entries=listed, mail=mail, rows={**previous.rows, name: row}))

    def make_peers(self, *names):
        """Turn agents into plain programs that only have an inbox."""
        rows = {
            name: self.fleet.rows[name].replace(agent="none", report=StatusReport(), is_agent=False) for name in names
        }
        self.show(self.fleet.replace(rows={**self.fleet.rows, **rows}))

    def queue(self, name, *texts, **state):
        """Give an agent a queue in which each prompt's id is its first word."""
        queues = {key: queue for key, queue in self.fleet.queues.items() if key != f"row:{name}"}
        if texts:
            queues[f"row:{name}"] = PromptQueue(tuple(QueuedPrompt(text.split()[0], text) for text in texts), **state)
        self.show(self.fleet.replace(queues=queues))

    def interrupt(self, *names):
        """Mark these agents' turns as interrupted."""
        rows = {name: self.fleet.rows[name].replace(interrupted_at=NOW - 300) for name in names}
        self.show(self.fleet.replace(rows={**self.fleet.rows, **rows}))

    async def open_viewer(self, row):
        self.opened.append(row)
        return await super().open_viewer(row)

    async def run_command(self, command):
        answer = await super().run_command(command)
        match command:
            case AnswerDialog(row):
                self.put(row, "* Going on")
                return CommandOutcome(succeeded=True, message=f"Answered {row}")
            case MarkTurnSeen(handle):
                self.put(handle.removesuffix("-box"), "o")
            case SnoozeWaitingAgent(handle):
                self.show(
                    self.fleet.replace(snoozes={handle: capture_state_for_snooze(get_roster(self.fleet).find(handle))})
                )
        return answer


@asynccontextmanager
async def open_scene(activities=TYPICAL_AGENTS, size=(120, 40), theme="sot-dark"):
    """Open the dashboard with a `Scene` in place of the engine."""
    scene = activities if isinstance(activities, Scene) else Scene(activities)
    app = SotApp(scene, theme=theme)
    async with app.run_test(size=size) as pilot:
        opened = OpenDashboard(None, scene, app, pilot)
        await press(opened)
        yield opened


async def press(opened, *keys):
    """Press keys, and wait until they are handled and the selected agent's terminal has opened."""
    await opened.pilot.press(*keys)
    await opened.pilot.pause()
    await opened.until(lambda: opened.app._keys.is_empty and not opened.nav.pane.view.is_opening)


async def click_words(dashboard, text, times=1):
    await dashboard.until(lambda: is_layout_stable(dashboard.lines))
    y, line = next((y, line) for y, line in enumerate(dashboard.screen_text().split("\n")) if text in line)
    await dashboard.pilot.click(offset=(line.index(text), y), times=times)
    await press(dashboard)
