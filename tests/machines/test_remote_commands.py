"""Commands for other machines, on a scripted daemon: who may run them, and how the replies are checked and shown."""

import io
import os
import sys
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import RefusedError, SotError, UsageError
from sot_tui.cli.commands.machines import listings, on_machine, remote_agents, remote_spawn
from sot_tui.cli.commands.machines.survey import MachineReply
from sot_tui.cli.commands.questions import wait
from sot_tui.cli.shared import agent_lookup
from sot_tui.client import bridge
from sot_tui.client.machines import adding, ssh, stored
from sot_tui.client.machines.daemon_connection import RemoteDaemonConnection
from sot_tui.client.machines.status import MachineUnreachable, NotInstalledOnMachine
from sot_tui.comm.home import get_current_comm_home
from tests.support.fake_system import JumpingClock
from tests.support.in_process_commands import need, run

__all__ = ["run"]
pytestmark = pytest.mark.guard

ATLAS = stored.parse_machine("atlas")


@pytest.fixture(autouse=True)
def atlas(monkeypatch):
    """Add the machine atlas. Its daemon answers with `reply`, and ssh is replaced by the shell `script`."""
    state = SimpleNamespace(reply={}, script="exit 255")

    def answer(*_, **__):
        if isinstance(state.reply, Exception):
            raise state.reply
        return state.reply

    monkeypatch.setattr(stored, "list_machines", lambda *_: (ATLAS,))
    monkeypatch.setattr(ssh, "build_ssh_command", lambda *_, **__: ["sh", "-c", state.script])
    monkeypatch.setattr(ssh, "read_installed_version", lambda *_, **__: "")
    monkeypatch.setattr(RemoteDaemonConnection, "connect", lambda _: SimpleNamespace(version="1"))
    monkeypatch.setattr(RemoteDaemonConnection, "daemon", SimpleNamespace(session=""), raising=False)
    for method in ("send_request", "_send_command", "fetch_attention_items"):
        monkeypatch.setattr(RemoteDaemonConnection, method, answer)
    return state


def test_agent_may_neither_change_the_machines_nor_run_a_command_there(run):
    run.not_user = "it is an agent"
    for words in (["machine", "remove", "atlas"], ["--on", "atlas", "info"]):
        assert "only you can" in run(*words)[2]


def test_remote_output_has_no_escape_sequence_and_a_lost_connection_is_named(run, atlas):
    atlas.script = r"printf 'a\033[2J'; printf 'b\033[2J' >&2; exit 255"
    code, out, err = run("--on", "atlas", "info")
    assert (code, out[0], err[0], "\x1b" in out + err) == (1, "a", "b", False)
    assert "the connection to atlas failed" in err


def test_interrupting_a_remote_command_stops_ssh(run, atlas, monkeypatch):
    def interrupt(process, _machine):
        started.append(process)
        raise RefusedError("interrupted")

    atlas.script = "exec sleep 20"
    started = []
    monkeypatch.setattr(on_machine, "_relay_sanitized_output", interrupt)
    run("--on", "atlas", "info")
    assert started[0].returncode < 0


@pytest.mark.parametrize("is_installed", [False, True])
def test_adding_a_machine_installs_nothing_without_a_yes(run, monkeypatch, is_installed):
    installs = []

    def add(*_, install, **__):
        installs.append(install)
        if not is_installed:
            raise NotInstalledOnMachine("not installed")
        return SimpleNamespace(machine=ATLAS, version="0", is_same_version=False)

    monkeypatch.setattr(adding, "add_machine", add)
    monkeypatch.setattr(os, "isatty", lambda _: True)
    monkeypatch.setattr(sys, "stdin", io.StringIO("\n"))
    assert (run("machine", "add", "atlas")[0], installs) == (int(not is_installed), [False])


def test_forced_command_serves_only_the_dashboard_and_starts_nothing_if_told_so(run, monkeypatch):
    started = []
    monkeypatch.setattr(os, "execv", lambda *args: started.append(args))
    monkeypatch.setattr(bridge, "bridge_to_daemon_socket", lambda *_: "")
    assert run("machine", "serve", "--no-start")[0] == 0
    for asked, code in (("sh", 1), ("sot-tui machine serve --no-start", 0)):
        monkeypatch.setenv("SSH_ORIGINAL_COMMAND", asked)
        assert run("machine", "serve")[0] == code
    assert started == []


def test_machine_reports_only_its_own_agents_and_cannot_hide_a_request_here():
    def agent(handle, *, here):
        fields = dict.fromkeys(("title", "root", "host", "needs_you", "row", "age_s"))
        return {**fields, "handle": handle, "listed_as": handle, "state": "idle", "summary": "a\rb", "here": here}

    listing = {"agents": [agent("own", here=True), agent("other", here=False)], "sessions": []}
    listing["needs_you"] = [{"kind": "blocked", "handle": handle} for handle in ("own", "other")]
    own = listings.fetch_agents(SimpleNamespace(send_request=lambda _: listing))
    assert [item["handle"] for item in own["agents"] + own["needs_you"]] == ["own", "own"]
    assert "\r" not in listings.format_remote_agents([MachineReply(ATLAS, own)])
    local = {"needs": [need(door="hook")]}
    merged = listings.merge_pending_request_listings(local, [MachineReply(ATLAS, {"needs": [need()]})])
    assert [item["id"] for item in merged["needs"]] == ["n1", "n1@atlas"]


def test_nothing_is_claimed_about_a_machine_that_cannot_be_asked(run, atlas, monkeypatch):
    atlas.reply = MachineUnreachable("offline")
    _, out, err = run("needs")
    assert out.startswith("nothing is known about atlas")
    assert "the agents on atlas are not shown: offline" in err
    assert run("--on", "atlas", "needs")[0] == 1

    def refuse(*_):
        raise SotError("damaged")

    monkeypatch.setattr(stored, "list_machines", refuse)
    assert "no other machine is shown: damaged" in run("needs")[2]
    assert run("machine", "list")[0] == 1


def test_name_goes_to_another_machine_only_if_it_cannot_be_meant_here(run):
    home = get_current_comm_home()
    assert remote_agents.find_remote_agent(home, "a\rb-atlas", None).name.isprintable()
    with pytest.raises(UsageError, match="different machines"):
        agent_lookup.run_on_agents_machine(home, ["changes"], ["a@atlas", "peer"])
    run.book({"shop-atlas": run.entry()})
    assert remote_agents.find_remote_agent(home, "shop-atlas", None) is None
    run.registry("damaged")
    assert remote_agents.find_remote_agent(home, "shop-atlas", None) is None
    (run.project / "atlas:src").mkdir()
    assert remote_spawn.split_folder_and_machine(home, "atlas:src", None) == ("atlas:src", None)


def test_remote_spawn_needs_a_folder_and_gives_back_an_undelivered_task(run, atlas):
    assert run("spawn", "atlas:")[0] == run("spawn", "atlas:src", "--endpoint", "x")[0] == 2
    atlas.reply = {
        "good": True,
        "sentence": "Started\rhidden",
        "row": "a\rb",
        "warnings": ["a\rb"],
        "arguments": {"claude": ["a\rb"]},
    }
    code, out, err = run("spawn", "atlas:src")
    assert (code, "\r" in out + err) == (0, False)
    atlas.reply = MachineUnreachable("offline")
    assert "The task was:\nFix it\n" in run("spawn", "atlas:src", "--task", "Fix it")[2]


def test_wait_for_a_remote_agent_ends_only_on_a_known_outcome(atlas, capfd):
    home = get_current_comm_home().replace(clock=JumpingClock())
    agent = remote_agents.find_remote_agent(home, "a@atlas", None)
    for atlas.reply in (MachineUnreachable("offline"), {"outcome": "unheard of", "status": "a\rb"}):
        assert wait.RemoteAgentWaiter(home, agent).wait_and_report(0, as_json=False) == 124
    assert "\r" not in capfd.readouterr().out


def test_connection_is_closed_when_its_agent_is_unknown_or_its_machine_is_removed(run, atlas, monkeypatch):
    closed = []
    assert "without a machine" in run("wait", "a@atlas", "--reply", "0123abcd", "--timeout", "0")[2]
    monkeypatch.setattr(RemoteDaemonConnection, "close", lambda _: closed.append("session"))
    monkeypatch.setattr(ssh, "close_shared_connection", lambda *_: closed.append("ssh"))
    monkeypatch.setattr(stored, "remove_machine", lambda *_: ATLAS)
    atlas.reply = MachineUnreachable("offline")
    assert "atlas cannot be reached: offline" in run("prompt", "a@atlas", "go")[2]
    run("machine", "remove", "atlas")
    assert closed == ["session", "ssh"]


def test_agent_lists_addresses_without_waiting_for_other_machines(run, atlas, monkeypatch):
    atlas.reply = MachineUnreachable("offline")
    monkeypatch.setenv("CLAUDECODE", "1")
    assert "atlas" not in run("list")[2]
