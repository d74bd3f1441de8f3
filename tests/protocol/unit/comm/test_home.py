"""The comm home's layout and its private making, on real folders."""

import json
import os
import pwd
import stat
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.comm.home import CommHome, ensure_comm_home, resolve_comm_home_path


def mode_of(path: Path) -> int:
    return stat.S_IMODE(path.lstat().st_mode)


@pytest.fixture(params=[0o022, 0o000, 0o077], ids=["umask-022", "umask-000", "umask-077"])
def any_umask(request: pytest.FixtureRequest) -> object:
    before = os.umask(request.param)
    yield
    os.umask(before)


@pytest.mark.usefixtures("any_umask")
def test_missing_home_is_created_private_whatever_the_umask(tmp_path: Path) -> None:
    """LAY-18: folders get mode 0700 and files 0600, whoever creates them."""
    home = CommHome(str(tmp_path / "comm"))
    ensure_comm_home(home)
    for folder in ("", "inbox", "read", "self"):
        assert mode_of(tmp_path / "comm" / folder) == 0o700
    assert mode_of(tmp_path / "comm" / "registry.json") == 0o600
    assert json.loads((tmp_path / "comm" / "registry.json").read_bytes()) == {"protocol_version": 1, "agents": {}}
    assert sorted(os.listdir(home.path)) == ["inbox", "read", "registry.json", "self"]


def test_open_home_closes_its_own_entries_and_others_keep_their_mode(tmp_path: Path) -> None:
    """LAY-19, LAY-20: a join tightens the modes of the protocol's own files and leaves other files alone."""
    ours = [
        "inbox/a.jsonl",
        "inbox/a.lock",
        "read/a.cursor",
        "self/box__nopane.txt",
        "state/mail-1.tick",
        "registry.json",
    ]
    ours += [
        "registry.json.tmp",
        ".registry.lock.reclaim.x",
        ".registry.lock.tmp.y",
        "inbox-lock-manager",
        ".registry.lock",
    ]
    foreign = ["VERSION", "bin/comm-send.sh", "notes.txt", "backup/old.json"]
    for name in (*ours, *foreign):
        path = tmp_path / name
        path.parent.mkdir(exist_ok=True)
        path.write_text("{}")
        path.chmod(0o644)
        path.parent.chmod(0o755)
    (tmp_path / "probe" / "h").mkdir(parents=True)
    (tmp_path / "probe" / "h").chmod(0o755)
    tmp_path.chmod(0o755)
    ensure_comm_home(CommHome(str(tmp_path)))
    assert {name: oct(mode_of(tmp_path / name)) for name in ours} == dict.fromkeys(ours, oct(0o600))
    for folder in ("", "inbox", "read", "self", "state", "probe", "probe/h"):
        assert mode_of(tmp_path / folder) == 0o700
    assert {name: oct(mode_of(tmp_path / name)) for name in foreign} == dict.fromkeys(foreign, oct(0o644))
    assert mode_of(tmp_path / "bin") == mode_of(tmp_path / "backup") == 0o755


def test_next_call_finishes_closing_a_home_after_an_interruption(tmp_path: Path) -> None:
    """A home that is 0700 counts as closed beneath it, so it may become so only after everything beneath it is."""

    class Cut(Disk):
        def chmod(self, path: str, mode: int) -> None:
            if path.endswith("registry.json"):
                raise OSError(5, "cut here")
            super().chmod(path, mode)

    (tmp_path / "registry.json").write_text('{"protocol_version":1,"agents":{}}\n')
    (tmp_path / "registry.json").chmod(0o644)
    tmp_path.chmod(0o755)
    with pytest.raises(OSError, match="cut here"):
        ensure_comm_home(CommHome(str(tmp_path), Cut()))
    ensure_comm_home(CommHome(str(tmp_path)))
    assert mode_of(tmp_path / "registry.json") == 0o600


def test_folder_that_is_used_for_something_else_is_left_unchanged(tmp_path: Path) -> None:
    """Named by mistake, `/tmp` would have been closed to everybody else."""
    tmp_path.joinpath("thesis").touch()
    tmp_path.joinpath("VERSION").touch()
    tmp_path.chmod(0o755)
    with pytest.raises(OSError, match="nothing of a comm home"):
        ensure_comm_home(CommHome(str(tmp_path)))
    assert mode_of(tmp_path) == 0o755
    assert set(os.listdir(tmp_path)) == {"thesis", "VERSION"}
    tmp_path.joinpath("thesis").unlink()
    tmp_path.joinpath("bin").mkdir()
    ensure_comm_home(CommHome(str(tmp_path)))
    assert mode_of(tmp_path) == 0o700, "an install came before the first join"


def test_target_of_a_linked_entry_keeps_its_mode(tmp_path: Path) -> None:
    outside = tmp_path / "outside"
    outside.write_text("mine")
    outside.chmod(0o644)
    home = tmp_path / "comm"
    (home / "inbox").mkdir(parents=True)
    (home / "inbox" / "a.jsonl").symlink_to(outside)
    home.chmod(0o755)
    ensure_comm_home(CommHome(str(home)))
    assert mode_of(outside) == 0o644


@pytest.mark.parametrize("content", [b"", b"not json", b"[]", b'{"agents":{}}\n{"agents":{}}\n'])
def test_existing_registry_is_never_replaced_truncated_or_repaired(tmp_path: Path, content: bytes) -> None:
    """WRI-08: `ensure_comm_home` leaves an existing registry alone, even a broken one."""
    (tmp_path / "registry.json").write_bytes(content)
    ensure_comm_home(CommHome(str(tmp_path)))
    assert (tmp_path / "registry.json").read_bytes() == content


def test_variable_sets_the_path_of_the_comm_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """LAY-01: `$SOT_COMM_HOME` overrides the usual location, `~/.sot-comm`."""
    monkeypatch.chdir(tmp_path)
    assert resolve_comm_home_path({"SOT_COMM_HOME": "/srv/comm", "HOME": "/h"}) == "/srv/comm"
    assert resolve_comm_home_path({"SOT_COMM_HOME": "rel", "HOME": "/h"}) == f"{tmp_path}/rel"
    assert resolve_comm_home_path({"SOT_COMM_HOME": "", "HOME": "/h"}) == "/h/.sot-comm"
    assert resolve_comm_home_path({"HOME": "/h"}) == "/h/.sot-comm"
    listed = pwd.getpwuid(os.getuid()).pw_dir
    assert resolve_comm_home_path({"HOME": ""}) == resolve_comm_home_path({}) == f"{listed}/.sot-comm"


def test_home_folders_are_usable_even_if_the_umask_removes_the_owners_rights(tmp_path: Path) -> None:
    """What could not be written to would keep its own account out."""
    before = os.umask(0o200)
    try:
        ensure_comm_home(CommHome(str(tmp_path / "above" / "comm")))
    finally:
        os.umask(before)
    for folder in ("..", "", "inbox", "read", "self"):
        assert mode_of(tmp_path / "above" / "comm" / folder) == 0o700
