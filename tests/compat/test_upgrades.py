"""Two versions meet, in a file or at the socket; and a machine is renamed under its rows."""

import os
import re
from collections import defaultdict
from contextlib import suppress

import pytest
from hypothesis import given, settings, strategies as st

from sot_tui.agents.sessions import handle_links
from sot_tui.base import paths
from sot_tui.base.errors import UnreadableError
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.comm import names
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import CreateRow, SavedDraft
from sot_tui.engine.mail.user_store import UserMailStore
from sot_tui.engine.service import Engine
from sot_tui.engine.terminals.capsule import run_folder
from sot_tui.engine.terminals.row import Row
from sot_tui.engine.terminals.store import TerminalRecordStore
from sot_tui.fleet import snoozes, unopened_mail
from sot_tui.fleet.reading import fleet_deltas
from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
from sot_tui.fleet.values.engine import ServiceFailure
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.notify.rate_limit import RateLimitFile, RateLimitPause
from sot_tui.notify.settings import PushTarget
from tests.compat.release import run
from tests.compat.test_old_client import HELLO, connection
from tests.support.polling import eventually, until


def kinds(home):
    """Return a writer and a reader for each kind of file."""
    env = os.environ
    state = paths.tui_state_folder(os.environ)
    desk = UserMailStore(home, state)
    rows = TerminalRecordStore(home, env, "box")
    paths.make_folder(home.disk, run_folder.run_folder_path(state, "r"))
    pause = RateLimitFile(home, state, PushTarget("http://localhost/topic", ""))
    return {
        "aside": (
            lambda: snoozes.write_snoozes(home, env, {"a": AgentStateWhenSnoozed()}),
            lambda: snoozes.read_snoozes(home, env).by_handle,
        ),
        "waiting": (
            lambda: unopened_mail.write_unopened_messages(home, state, {"a": [(1, "m", "")]}),
            lambda: unopened_mail.read_unopened_messages(home, state),
        ),
        "draft": (
            lambda: (desk.delete_draft("a"), desk.save_draft(SavedDraft("a", "a", "x"))),
            lambda: desk.load_drafts().drafts,
        ),
        "row": (lambda: rows.has_file("a") or rows.save(Row("ws-a", "a", "a", "/", 1)), lambda: rows.load()[0]),
        "run": (
            lambda: run_folder.RunFolderWriter(home.disk, state, "r").write_record(
                run_folder.AgentRunRecord("r", (), "/", 1)
            ),
            lambda: run_folder.read_run_record(home.disk, state, "r"),
        ),
        "session": (
            lambda: handle_links.link_handle_to_session(home, env, "a", "s"),
            lambda: handle_links.read_address_to_session_links(home, env, {"a": 1}),
        ),
        "pause": (lambda: pause.write(RateLimitPause(1.0, 1)), lambda: pause.read().refusals),
    }


@pytest.mark.parametrize("kind", ["aside", "waiting", "draft", "row", "run", "session", "pause"])
def test_file_in_a_newer_format_is_neither_read_nor_replaced(comm_home, kind):
    write, read = kinds(get_current_comm_home())[kind]
    write()
    assert read()
    (path,) = (one for one in comm_home.parent.rglob("*") if one.suffix in {".json", ".toml"})
    text = path.read_text()
    number = r'(,?\s*"?format"? ?[:=] ?)1'
    for newer in ("2", '"1.1"'):
        changed, count = re.subn(number, rf"\g<1>{newer}", text)
        assert count == 1
        path.write_text(changed)
        with suppress(UnreadableError):
            assert not read()
        with suppress(OSError, UnreadableError):
            write()
        assert path.read_text() == changed
    path.write_text(re.sub(number, "", text))
    assert read()


@settings(max_examples=20)
@given(st.dictionaries(st.sampled_from(["later", "pins"]), st.none() | st.lists(st.integers()), min_size=1))
def test_fleet_is_read_despite_unknown_fields_at_any_depth(more):
    fleet = Fleet(service_failures=(ServiceFailure("a", "b", 1),), snoozes={"a": AgentStateWhenSnoozed("done")})
    said = fleet_deltas.compute_fleet_delta(Fleet(), fleet)
    del said["aside"]["put"]["a"]["oldest"]
    for record in (said, said["faults"][0], said["aside"]["put"]["a"]):
        record.update(more)
    assert fleet_deltas.apply_fleet_delta(Fleet(), said) == fleet


def test_new_daemon_adopts_a_running_terminal_after_a_restart(machine):
    (machine.home / "src/Work").mkdir(parents=True)
    row = machine.start_row("none", "sh", "-c", "echo pid$$.; exec cat")
    agent = until(lambda: re.search(r"pid\d+\.", row.text()))[0]
    assert "sotd stop" in run("sotd moved ~/gone")[1]
    assert run("SOT_COMM_HOME=~/other sotd restart")[0] == 1
    assert run("sotd restart")[0] == 0
    assert machine.daemon.wait() == 0
    until(lambda: agent in row.text())
    with connection(defaultdict(set)) as ask:
        assert (
            "close this dashboard" in ask("hello", **HELLO | {"client_id": "sot-tui", "name": "dashboard-1"})["error"]
        )


class Laptop(SystemProcessInfo):
    name = "Home.local"
    id = "a" * 32

    def host_name(self):
        return self.name

    def machine_id(self):
        return self.id


async def test_terminals_are_unaffected_when_the_machine_is_renamed(machine, monkeypatch):
    monkeypatch.delenv("SOT_SELF_HOST")
    monkeypatch.delenv("SOT_COMM_TEST_HOST")
    laptop = Laptop()
    home = get_current_comm_home().replace(procs=laptop)
    async with Engine(home, os.environ) as engine:
        await eventually(lambda: engine.rows and engine.rows.has_finished_startup_checks, "the rows")
        assert (await engine.run_command(CreateRow("", str(machine.project), "none"))).succeeded
        for laptop.name in ("", "HOME", "dhcp-7.example"):
            assert (
                names.get_configured_host_name(os.environ, laptop),
                names.get_case_preserved_host_name(os.environ, laptop),
            ) == (
                "home",
                "Home",
            )
    async with Engine(home, os.environ) as engine:
        await eventually(lambda: [row.phase for row in engine.fleet.rows.values()] == ["ready"], "the row")
        await eventually(lambda: engine.fleet.operator == "operator-home", "the person's handle")
    laptop.id = "b" * 32
    assert names.get_configured_host_name(os.environ, laptop) == "dhcp-7"
