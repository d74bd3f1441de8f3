"""What is kept of a person's: closed to others, left out when they say so, and found again after a move."""

import asyncio
import os
import pwd
import subprocess
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import SavedDraft
from sot_tui.engine.daemon.moving import rewrite_paths_after_folder_move
from sot_tui.engine.mail.user_store import UserMailStore
from sot_tui.engine.service import Engine
from sot_tui.engine.terminals.row import Row
from sot_tui.engine.terminals.store import TerminalRecordStore
from sot_tui.fleet import snoozes, unopened_mail
from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
from sot_tui.notify import settings
from tests.protocol.identity.test_sockets import findings
from tests.support.polling import eventually
from tests.support.screens.real_engine import put_entries
from tests.terminals.capsule.process import CapsuleRow


@pytest.mark.slow
def test_files_are_private_even_with_an_open_umask(tmp_path: Path) -> None:
    person = Path(os.environ["HOME"])
    (person / ".claude").mkdir(mode=0o700)
    code = (
        f"from sot_tui.cli.commands.recordings import record; record.write_recording('{tmp_path}/a.cast', 80, 24, [])"
    )
    for words in (["sot-tui", "hooks", "install"], ["python", "-c", code]):
        subprocess.run(words, umask=0, capture_output=True, check=True)
    assert list(person.rglob("SKILL.md"))
    assert [path for path in person.rglob("*") if path.stat().st_mode & 0o022] == []
    assert (tmp_path / "a.cast").stat().st_mode & 0o777 == 0o600


def test_decision_log_is_in_the_accounts_home_if_there_is_no_home_variable() -> None:
    assert settings.notify_state_dir({}) == f"{pwd.getpwuid(os.getuid()).pw_dir}/.local/state/steward/notify"


@pytest.mark.parametrize(("value", "files"), [("true", 2), ("false", 0), ('"false"', 0), ("False", 0)])
def test_row_writes_no_output_to_disk_if_recordings_are_or_may_be_off(comm_home: Path, value: str, files: int) -> None:
    Path(paths.config_folder(os.environ)).mkdir()
    Path(paths.settings_file(os.environ)).write_text(f"recordings = {value}\n")
    row = CapsuleRow(comm_home.parent)
    try:
        wire = row.start_and_connect("sh", "-c", "printf 'pri%s' vate; read _")
        wire.wait_for_text("private")
        wire.type("\n")
        assert row.wait_for_end().exit == 0
    finally:
        row.kill_all_processes()
    assert sum(b"private" in path.read_bytes() for path in row.folder.rglob("*") if path.is_file()) == files


async def told_at_start(home: CommHome) -> str:
    async with Engine(home, os.environ) as engine:
        return "\n".join(fault.message for fault in engine.fleet.service_failures)


async def test_user_is_told_how_to_get_the_rows_back_after_the_host_is_renamed(comm_home: Path) -> None:
    home = put_entries(comm_home)
    for host in ("before", "neighbour"):  # the neighbour shares the settings, and its rows have never run here
        TerminalRecordStore(home, os.environ, host).save(Row(f"ws-{host}", "web", "web", "/", 1))
    paths.make_folder(home.disk, paths.row_folder(os.environ, "ws-before"))
    assert "sotd moved before" in await told_at_start(home)
    assert [one["step"] for one in findings("left behind")] == ["sotd stop; sotd moved before"]
    assert [one["step"] for one in findings("left behind", SOT_SELF_HOST="other")] == ["export SOT_SELF_HOST=before"]
    assert findings("left behind", SOT_SELF_HOST="before") == []

    Path(home.lock_manager_file_path).write_text(f"local {'1' * 32}\n{'1' * 32}\n")  # it has come with the copy
    assert "goes on as before" in rewrite_paths_after_folder_move(home, os.environ, "before")
    async with Engine(home, os.environ) as engine:
        await eventually(lambda: list(engine.fleet.rows) == ["ws-before"])
    assert findings("left behind") == []
    assert "1" * 32 not in Path(home.lock_manager_file_path).read_text()


@pytest.mark.parametrize("linked", [False, True])
async def test_drafts_and_marks_follow_a_moved_comm_home(comm_home: Path, linked: bool) -> None:
    old = put_entries(comm_home.with_name("old one"))
    new = CommHome(str(comm_home))
    state = paths.tui_state_folder(os.environ)
    aside = {"a": AgentStateWhenSnoozed("done", "", 0, "")}
    waits = {"me": (unopened_mail.UnopenedMessage(2, "1-1", ""),)}
    for home, text in ((old, "before"), (new, "since")):
        UserMailStore(home, state).save_draft(SavedDraft("a", "a", text))
    Path(UserMailStore(old, state).folder, "opened").write_text("me 1 1-1\n")
    snoozes.write_snoozes(old, os.environ, aside)
    unopened_mail.write_unopened_messages(old, state, waits)
    assert findings("left behind") == [], "a second comm home keeps what is its own"
    os.rename(old.path, new.path)
    if linked:
        os.symlink(new.path, old.path)
    else:
        (said,) = findings("left behind")
        assert said["step"] in await told_at_start(new)
        await (await asyncio.create_subprocess_shell(said["step"])).wait()
    assert await told_at_start(new) == ""
    store = UserMailStore(new, state)
    assert sorted(draft.text for draft in store.load_drafts().drafts) == ["before", "since"]
    assert store.is_message_opened("me", 1, "1-1")
    assert (snoozes.read_snoozes(new, os.environ).by_handle, unopened_mail.read_unopened_messages(new, state)) == (
        aside,
        waits,
    )
    for draft in store.load_drafts().drafts:
        store.delete_draft(draft.slot)
    await told_at_start(new)
    assert store.load_drafts().drafts == ()
