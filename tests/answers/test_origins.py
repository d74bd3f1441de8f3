"""The event log says where answers and prompts came from, and records refusals without being flooded by them."""

import os
import re
import sys

import pytest

from sot_tui.engine.client import CommandOrigin, CommandOriginChannel
from sot_tui.engine.event_log import BURST, REFILL_SECS, RefusalLogRateLimiter
from tests.answers.questions.conftest import read_event_log
from tests.answers.test_answers import DIALOG, TYPE_ONE
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until
from tests.support.programs import QUOTED_COMMAND, require_program

pytestmark = [pytest.mark.e2e, pytest.mark.skipif(sys.platform != "linux", reason="the origin comes from /proc")]


def logged(machine, pattern):
    return until(lambda: re.search(pattern, read_event_log(machine)), lambda: read_event_log(machine))


def open_dialog(machine):
    row = machine.start_row("none", sys.executable, str(machine.write("claude", DIALOG)))
    (need,) = until(lambda: [need for need in machine.ask("tui.needs")["needs"] if need["door"]], row.text)
    return row, need["id"]


def test_origin_is_the_callers_process_whatever_it_claims(machine):
    machine.start()
    machine.run_engine_command("answer_need", id="none", numbers=[1], way="by a push button")
    machine.run_engine_command("send_prompt", to="nobody", text="go on")
    logged(machine, rf"(?s)answer by a command \(pid {os.getpid()}\b.* row by a command \(pid {os.getpid()}\b")
    assert "push button" not in read_event_log(machine)


def test_agent_is_refused_and_logged_but_gets_through_with_tmux(machine, claude):
    """The second half is the limit that docs/guide/security.md states."""
    row, need = open_dialog(machine)
    assert "only a person" in claude.start(COMMAND, "answer", need, 1).result()[2]
    logged(machine, r"by a command \(pid \d+.*: refused answer_need: .*Claude Code")
    assert "only a person" in claude.start(sys.executable, "-c", TYPE_ONE, row.id).result()[2]
    logged(machine, r"by a command \(pid \d+.*: refused typing into")

    users_tmux = machine.start_in_tmux("true")
    socket = users_tmux.tmux("display", "-p", "#{socket_path}").strip()
    claude.start(
        require_program("tmux"), "-S", socket, "new-window", f"{QUOTED_COMMAND} answer {need} 2 </dev/null; cat"
    ).result()
    row.wait_for_text("got 2")
    terminal = users_tmux.tmux("display", "-p", "#{pane_tty}").strip().removeprefix("/dev/")
    logged(machine, rf"by a command \(pid \d+, {terminal}\): Answered “No”")


@pytest.mark.guard
def test_flood_of_refusals_is_counted_instead_of_logged():
    log = RefusalLogRateLimiter()
    origin = CommandOrigin(CommandOriginChannel.SOCKET, 7)
    lines = [line for _ in range(5000) if (line := log.build_refusal_log_line("answer_need", origin, "an agent", 1.0))]
    assert len(lines) == BURST
    assert "only counted" in lines[-1].text
    assert (
        f"{5000 - BURST:,} earlier refusals"
        in log.build_refusal_log_line("answer_need", origin, "an agent", 2 + REFILL_SECS).text
    )
