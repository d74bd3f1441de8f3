"""The rows' files: written whole, read once, and never written over when they are not understood."""

import errno
import os
import tomllib
from copy import replace
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.base import paths
from sot_tui.comm.home import CommHome
from sot_tui.engine.terminals import store
from sot_tui.engine.terminals.row import Row, TerminalPhase
from tests.protocol.faults.disks import CountingDisk, Crash, CrashingDisk, FailingDisk

ROW = Row(
    id="ws-api-9f31",
    slug="api",
    label="api",
    root="/home/u/api",
    created=1_780_000_000,
    agent="claude",
    agent_name="api-box",
    task='say "hello"\nand go',
)
TEXT = st.text(max_size=40)
SHOP = Row("ws-1", "shop", "shop", "/shop", 1)


@pytest.fixture
def rows(comm_home: Path) -> store.TerminalRecordStore:
    return store.TerminalRecordStore(CommHome(str(comm_home)), os.environ, "box")


def folder_of() -> str:
    return f"{os.environ['XDG_CONFIG_HOME']}/sot/workspaces-box"


def test_saved_row_file_has_the_protocols_keys_in_order(rows: store.TerminalRecordStore) -> None:
    """A row's file has its keys in a fixed order."""
    rows.save(ROW)
    path = f"{folder_of()}/api.toml"
    with open(path, "rb") as file:
        said = tomllib.load(file)
    assert list(said) == [
        "workspace_id", "slug", "label", "project_root", "session_name", "created", "autostart_claude", "agent",
        "agent_name", "task", "runtime", "agent_handle", "account", "tui",
    ]  # fmt: skip
    assert said["session_name"] == "sot-be-api"
    assert said["runtime"] == "capsule"
    assert os.stat(path).st_mode & 0o777 == 0o600
    assert os.stat(folder_of()).st_mode & 0o777 == 0o700


@given(label=TEXT, task=TEXT, command=st.lists(TEXT, max_size=3), handle=st.sampled_from(["", "api-box", "A.b_c-1"]))
def test_row_survives_a_round_trip(label: str, task: str, command: list[str], handle: str) -> None:
    row = replace(ROW, label=label or "x", task=task, command=tuple(command), agent="none", agent_handle=handle)
    assert store.parse_terminal_record(store.format_terminal_record(row), "api") == row


def test_tables_of_another_client_stay_byte_for_byte(
    rows: store.TerminalRecordStore,
) -> None:
    """Rewriting a row's file preserves its other sections."""
    foreign = '[kernel]\n  name = "julia"  # mine\n\n[[hooks.list]]\nat = [\n[1]\n]\nwhy = """\n[tui]\n"""\n'
    os.makedirs(folder_of())
    path = f"{folder_of()}/api.toml"
    with open(path, "w", encoding="utf-8") as file:
        file.write(store.format_terminal_record(replace(ROW, command=("x",))) + "\n" + foreign)
    found, faults = rows.load()
    assert (found, faults) == ([replace(ROW, command=("x",))], [])
    rows.save(replace(found[0], command=("y", "z"), phase=TerminalPhase.READY))
    with open(path, encoding="utf-8") as file:
        text = file.read()
    assert text.endswith(foreign)
    assert tomllib.loads(text)["tui"] == {"format": 1, "command": ["y", "z"]}


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "it has no workspace_id"),
        ("workspace_id = [", "Invalid value"),
        ('workspace_id = "../x"\nslug = "api"', "it has no workspace_id"),
        ('workspace_id = "ws-1"\nslug = "other"', "its slug is not api"),
        ('workspace_id = "ws-1"\nslug = "api"\nproject_root = "x"', "its project_root is no absolute path"),
        ('workspace_id = "ws-1"\nslug = "api"\nproject_root = "/x"\nagent = "../x"', "its agent is no agent's name"),
        ('workspace_id = "ws-1"\nslug = "api"\nproject_root = "/x"\n[tui]\ncommand = "rm"', "no list of words"),
        pytest.param("a = " + "[" * 100_000, "it is nested too deeply", id="nested"),
    ],
)
def test_file_that_describes_no_row_is_reported_and_left_alone(
    rows: store.TerminalRecordStore, text: str, why: str
) -> None:
    os.makedirs(folder_of())
    path = f"{folder_of()}/api.toml"
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    found, faults = rows.load()
    assert found == []
    assert len(faults) == 1
    assert why in faults[0]
    assert path in faults[0]
    assert rows.has_file("api")
    with open(path, encoding="utf-8") as file:
        assert file.read() == text


def test_unreadable_file_is_reported_and_the_other_rows_load(rows: store.TerminalRecordStore) -> None:
    rows.save(ROW)
    os.mkfifo(f"{folder_of()}/pipe.toml")
    with open(f"{folder_of()}/twin.toml", "w", encoding="utf-8") as file:
        file.write(store.format_terminal_record(replace(ROW, slug="twin")))
    found, faults = rows.load()
    assert [row.slug for row in found] == ["api"]
    assert len(faults) == 2


def test_removing_a_row_twice_leaves_no_file(rows: store.TerminalRecordStore) -> None:
    rows.save(ROW)
    rows.remove(ROW)
    rows.remove(ROW)
    assert rows.load() == ([], [])


@pytest.mark.guard
def test_newer_or_hidden_row_file_is_not_loaded_and_odd_addresses_are_dropped(tmp_path):
    environ = {"HOME": str(tmp_path)}
    rows = store.TerminalRecordStore(CommHome("/nowhere"), environ, "box")
    folder = Path(paths.row_config_folder(environ, "box"))
    folder.parent.mkdir(parents=True)
    folder.touch()
    assert "could not be read" in rows.load()[1][0]
    folder.unlink()
    rows.save(Row("ws-1", "shop", "shop", "/shop", 1, agent_name="../a", agent_handle="../b"))
    (folder / ".shop.toml").touch()
    assert rows.load() == ([SHOP], [])
    (folder / "shop.toml").write_text(store.format_terminal_record(SHOP).replace("format = 1", "format = 99"))
    assert (rows.load()[0], "newer" in rows.load()[1][0]) == ([], True)


def test_handle_declared_by_two_files_stays_where_the_registry_binds_it() -> None:
    """At startup, a contested handle goes to the row that this host's registry entry names."""
    one = replace(ROW, agent_handle="h")
    two = replace(ROW, id="ws-b", slug="b", agent_handle="h")
    assert [row.agent_handle for row in store.resolve_duplicate_addresses([one, two], {"h": "ws-b"})] == ["", "h"]
    assert [row.agent_handle for row in store.resolve_duplicate_addresses([one, two], {})] == ["", ""]
    assert [row.agent_handle for row in store.resolve_duplicate_addresses([one], {})] == ["h"]


def test_old_or_new_row_stays_whole_if_a_save_fails_or_dies_at_any_step(comm_home: Path) -> None:
    """A row's file is never in part, whatever the step that fails or at which the daemon dies."""
    after = replace(ROW, task="another")
    store.TerminalRecordStore(CommHome(str(comm_home)), os.environ, "box").save(ROW)
    disk = CountingDisk()
    store.TerminalRecordStore(CommHome(str(comm_home), disk), os.environ, "box").save(after)
    steps = len(disk.steps)
    assert steps > 5
    for step in range(1, steps + 1):
        for disk in (FailingDisk(step, errno.ENOSPC), CrashingDisk(step), CrashingDisk(step, after=False)):
            store.TerminalRecordStore(CommHome(str(comm_home)), os.environ, "box").save(ROW)
            failed = False
            try:
                store.TerminalRecordStore(CommHome(str(comm_home), disk), os.environ, "box").save(after)
            except OSError, Crash:
                failed = True
            found, faults = store.TerminalRecordStore(CommHome(str(comm_home)), os.environ, "box").load()
            assert faults == [], (step, disk)
            assert found in ([ROW], [after]), (step, disk)
            assert failed or found == [after]
