"""Runs the user's commands (`on_blocked`, `on_done`, ...) for the state changes that `fleet.turns.events` finds.

Details of a change are untrusted, so they are passed in the environment and never in the command line. Commands are not
retried, and are killed at their timeout or when the engine stops.
"""

import os
import signal
import subprocess
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from sot_tui.base import paths
from sot_tui.base.clock import format_timestamp
from sot_tui.base.config import ON_CHANGE
from sot_tui.base.text import sanitize_line
from sot_tui.engine.client import EventTopic
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.features import add_service
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import labels
from sot_tui.fleet.evidence import SESSION_ENDED
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.terminals import get_terminal_program_name
from sot_tui.fleet.turns.events import Turn, TurnEvent
from sot_tui.fleet.user_marks import UserMarks, UserPreferencesFile
lazy from sot_tui.engine.core import EngineCore

MAX_CONCURRENT = 4
MAX_WAITING = 200
MAX_VALUE_CHARS = 1000


async def run_state_change_commands(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    """Run the user's configured command whenever an agent's state changes, until cancelled."""
    await core.get(TerminalServices).loaded.wait()
    stopping = threading.Event()
    pool = GrowingThreadPool("on-change", MAX_CONCURRENT)
    runner = JobRunner(MAX_CONCURRENT)

    def log_result(key: str, variables: dict[str, str], error: str) -> None:
        core.log_event(EventTopic.DUTY, f"{key} for {variables['SOT_NAME']} {error or 'ran'}", not error)

    async def run_command(key: str, variables: dict[str, str]) -> None:
        work = partial(
            _run_command,
            core,
            core.settings.config.get_str(key),
            variables,
            core.settings.config.get_seconds("command_secs"),
            stopping,
        )
        log_result(key, variables, await pool.run(work))

    try:
        with core.turns.listen(Turn.CHANGED) as changes:
            while True:
                mark_healthy()
                change = await changes.get()
                key = f"on_{change.state.value}"
                if core.settings.config.values.get(key):
                    marks = await core.run_in_thread("storage", UserPreferencesFile(core.home, core.environ).read)
                    variables = _build_command_environment(change, marks, core.home.clock.now())
                    if runner.count() < MAX_WAITING:
                        runner.submit(os.urandom(8).hex(), partial(run_command, key, variables))
                    else:
                        log_result(key, variables, f"was skipped: {MAX_WAITING} commands are waiting")
    finally:
        stopping.set()
        await runner.wait_for_all()
        pool.close()


def _build_command_environment(change: TurnEvent, marks: UserMarks, now: float) -> dict[str, str]:
    """Return the `SOT_*` variables that describe a state change to the user's command. Each value is one safe line."""
    fleet = change.fleet
    agent = change.agent
    row = agent.row
    session = agent.session
    verdict = agent.status(now)
    since = verdict.since if verdict.since and not change.has_left else now
    label = labels.build_agent_label(fleet, agent, marks)
    variables = {
        "STATE": change.state.value,
        "PREVIOUS_STATE": change.previous.value if change.previous else "",
        "SUMMARY": SESSION_ENDED if change.has_left else build_display_status(fleet, agent, now).summary,
        "SINCE": format_timestamp(since),
        "UNTIL": format_timestamp(verdict.until) if verdict.until else "",
        "NAME": label.name,
        "TITLE": label.title,
        "HANDLE": agent.address,
        "AGENT": session.agent if session else get_terminal_program_name(row),
        "FOLDER": session.folder if session else agent.root,
        "ROW": row.id if row else "",
        "SESSION_ID": session.id if session else "",
        "CRASHED": "1" if row and row.has_crashed else "",
    }
    return {f"SOT_{name}": sanitize_line(value, MAX_VALUE_CHARS) for name, value in variables.items()}


def _run_command(
    core: EngineCore, command: str, variables: dict[str, str], secs: float, stopping: threading.Event
) -> str:
    """Run a shell command with a timeout. Return "" on success, or a phrase such as "failed (exit 1)"."""
    if stopping.is_set():
        return "was skipped: the engine is ending"
    try:
        process = subprocess.Popen(
            ["/bin/sh", "-c", command],
            env={**core.environ, **variables},
            cwd=paths.home_folder(core.environ),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
    except (OSError, ValueError) as error:
        return f"could not start: {error}"
    deadline = core.home.clock.monotonic() + secs
    # The wait is made in short steps, so that a stopping engine is noticed.
    while core.home.clock.monotonic() < deadline and not stopping.is_set():
        with suppress(subprocess.TimeoutExpired):
            code = process.wait(0.5)
            return f"failed (exit {code})" if code else ""
    # The command has a session of its own, so this also ends what it has started.
    with suppress(OSError, subprocess.TimeoutExpired):
        os.killpg(process.pid, signal.SIGKILL)
        process.wait(1)
    return "was stopped: the engine is ending" if stopping.is_set() else f"was stopped after {secs:g} s"


add_service(
    "your commands", run_state_change_commands, only_if=lambda core: any(map(core.settings.config.get_str, ON_CHANGE))
)
