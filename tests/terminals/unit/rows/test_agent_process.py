"""The agent's process: its input, its signals and its end."""

import os
import signal
import subprocess
from types import SimpleNamespace

import pytest

from sot_tui.engine.terminals.capsule import agent_process, capsule_protocol
from sot_tui.engine.terminals.capsule.agent_process import AgentExitStatus, AgentProcess

pytestmark = pytest.mark.guard


NO_PID = 5_000_001  # above any real pid


@pytest.fixture
def agent(monkeypatch):
    """An agent whose terminal is a pipe that nobody reads. Its `signals` are those sent to its process group."""
    reader, writer = os.pipe()
    process = SimpleNamespace(pid=NO_PID, fd=writer)
    steps = []
    monkeypatch.setattr(agent_process.PtyProcess, "spawn", lambda *_, **__: process)
    monkeypatch.setattr(agent_process, "_become_subreaper", lambda: steps.append("subreaper"))
    monkeypatch.setattr(agent_process.procfs, "set_own_process_name", lambda _: None)
    monkeypatch.setattr(os, "killpg", lambda _, number: agent.signals.append(number))
    agent = AgentProcess(["sh"], {}, 80, 24)
    agent.signals = []
    try:
        assert (steps, os.get_blocking(writer)) == (["subreaper"], False)
        yield agent
    finally:
        os.close(reader)
        os.close(writer)


def test_input_is_refused_whole_if_the_agent_does_not_read(agent):
    while not agent.pending_input:
        assert agent.queue_input(bytes(8192))
    agent.queue_input(bytes(8192))
    waiting = len(agent.pending_input)
    agent.send_terminal_query_reply(b"\x1b[1;1R")
    assert (agent.queue_input(bytes(capsule_protocol.QUEUE_LIMIT)), len(agent.pending_input)) == (False, waiting)


def test_stop_escalates_its_signals_on_time_and_ends_with_the_agent(agent, monkeypatch):
    exits = iter([(NO_PID + 1, 0), (0, 0), (NO_PID, 3 << 8), (0, 0)])
    monkeypatch.setattr(os, "waitpid", lambda *_: next(exits))
    assert (agent.send_due_stop_signals(0), agent.signals) == (5, [signal.SIGHUP, signal.SIGCONT])
    assert (agent.reap_children(), agent.reap_children()) == (None, AgentExitStatus(3, None))
    assert (agent.send_due_stop_signals(60), len(agent.signals), agent.queue_input(b"x")) == (None, 2, False)


def test_agent_does_not_inherit_ignored_or_blocked_signals():
    def prepare():
        signal.signal(signal.SIGUSR1, signal.SIG_IGN)
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1})
        agent_process._reset_terminal_and_signals()
        os.kill(os.getpid(), signal.SIGUSR1)

    result = subprocess.run(["/bin/sh", "-c", ""], stdin=subprocess.DEVNULL, preexec_fn=prepare, check=False)
    assert result.returncode == -signal.SIGUSR1


def test_agent_counts_as_gone_if_its_terminal_or_status_is_lost(agent, monkeypatch):
    def find_no_child(*_):
        raise ChildProcessError

    monkeypatch.setattr(os, "waitpid", find_no_child)
    agent.fd = -1
    assert (agent.queue_input(b"x"), agent.pending_input, agent.read_available_output()) == (True, b"", None)
    assert agent.reap_children() == AgentExitStatus(None, None)


def test_agent_that_ignores_a_stop_is_terminated_and_finally_killed(agent):
    assert agent.send_due_stop_signals(10) is None
    assert agent.signals[::2] == [signal.SIGHUP, signal.SIGTERM, signal.SIGKILL]
