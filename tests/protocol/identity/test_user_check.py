"""A process counts as the user only if nothing suggests an agent, and nothing about it is hidden."""

import os
from dataclasses import dataclass, field

import pytest

from sot_tui.base import processes
from sot_tui.base.process_backends.interface import ProcessStatus
from sot_tui.comm.home import get_current_comm_home
from sot_tui.identity import ancestry, user_check

pytestmark = pytest.mark.guard


INIT = 1
TERMINAL = 10
SHELL = 20
CALLER = 30
CAPSULE = 40
HIDDEN = None


@dataclass
class Process:
    parent: int
    args: list | None
    session: int | None
    tty: str = ""
    age: float = 100
    environ: dict | None = field(default_factory=dict)


class ProcessTable(dict):
    """A process backend that answers from a table, and refuses to show what is `HIDDEN`."""

    is_listable = True

    def _read(self, pid, name):
        if pid not in self:
            raise ProcessLookupError
        value = getattr(self[pid], name)
        if value is HIDDEN:
            raise PermissionError
        return value

    def list_pids(self):
        if not self.is_listable:
            raise PermissionError
        return list(self)

    def read_process_status(self, pid):
        return ProcessStatus(self._read(pid, "parent"), "program")

    def read_owner_uid(self, _pid):
        return os.geteuid()

    def read_arguments(self, pid):
        return self._read(pid, "args")

    def read_environment(self, pid):
        return self._read(pid, "environ")

    def read_controlling_terminal(self, pid):
        return self._read(pid, "tty")

    def read_process_age_secs(self, pid):
        return self._read(pid, "age")


@pytest.fixture
def table(monkeypatch):
    """A command in the user's shell, on a system where a detached job loses its ancestors."""
    table = ProcessTable(
        {
            INIT: Process(0, ["launchd"], INIT),
            TERMINAL: Process(INIT, ["terminal"], TERMINAL, age=10),
            SHELL: Process(TERMINAL, ["zsh"], SHELL, tty="ttys001"),
            CALLER: Process(SHELL, ["sot-tui"], SHELL),
            CAPSULE: Process(INIT, ["sot-capsule", "/s/workspaces/api"], CAPSULE, age=50),
        }
    )
    monkeypatch.setattr(processes, "_select_backend", lambda: table)
    monkeypatch.setattr(processes, "has_procfs", bool)
    monkeypatch.setattr(processes, "read_session_leader_pid", lambda pid: table[pid].session or processes.UNKNOWN)
    return table


def explain(table, changes):
    for pid, fields in changes.items():
        vars(table[pid]).update(fields)
    return user_check.explain_why_caller_is_not_user(get_current_comm_home(), os.environ, CALLER)


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({}, ""),
        ({SHELL: {"tty": ""}, TERMINAL: {"age": 60}}, ""),
        ({SHELL: {"tty": ""}}, "detached"),
        ({TERMINAL: {"environ": {"SOT_WORKSPACE_ID": "api"}}}, "detached"),
        ({TERMINAL: {"args": ["opencode"]}}, "an agent"),
        ({TERMINAL: {"parent": CAPSULE}}, "a terminal that sot-tui started"),
        ({TERMINAL: {"parent": 99}}, "cannot be read in full"),
        ({TERMINAL: {"args": HIDDEN}}, "cannot be read in full"),
        ({TERMINAL: {"args": []}}, "cannot be read in full"),
        ({CALLER: {"environ": HIDDEN}}, "environment cannot be read"),
        ({CALLER: {"environ": {"CLAUDECODE": "1"}}}, "CLAUDECODE"),
        ({CALLER: {"session": HIDDEN}, SHELL: {"session": HIDDEN}, TERMINAL: {"age": 60}}, "left it behind"),
        ({CALLER: {"session": 25}}, "left it behind"),
        ({CALLER: {"session": CALLER, "parent": INIT, "tty": "ttys002"}, INIT: {"args": ["sh"]}}, "left it behind"),
        ({CALLER: {"session": CALLER}, SHELL: {"args": ["systemd", "--user"]}}, "left it behind"),
    ],
)
def test_caller_that_may_be_an_agents_command_is_not_the_user(table, changes, reason):
    explanation = explain(table, changes)
    assert reason in explanation if reason else not explanation


def test_caller_is_not_the_user_if_it_has_a_terminal_id_or_no_process_can_be_listed(table):
    table.is_listable = False
    assert "detached" in explain(table, {SHELL: {"tty": ""}, TERMINAL: {"age": 60}})
    table[CALLER].environ = {"SOT_WORKSPACE_ID": "api"}
    assert "SOT_WORKSPACE_ID" in ancestry.explain_why_process_is_not_user(get_current_comm_home(), CALLER)


def test_terminal_of_a_process_with_a_missing_ancestor_is_unknown(table):
    assert processes.find_row_id_of_process(CALLER) == ""
    del table[TERMINAL]
    assert processes.may_be_orphan_of_agent_terminal(CALLER)
    assert processes.find_row_id_of_process(CALLER) is processes.UNKNOWN
