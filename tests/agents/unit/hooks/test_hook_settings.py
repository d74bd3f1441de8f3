"""An agent's settings file: what is kept, what is refused, and what a fault on the disk leaves."""

import errno
import json
import os
import sys
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError, SotError, UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.hooks import hook_entries, plugin, settings, settings as hook_settings, skills, status_line
from sot_tui.hooks.settings import SettingsFileRewritten, SettingsFileUnchanged
from tests.agents.unit.hooks.hook_scene import with_hooks
from tests.protocol.faults.disks import CrashingDisk, FailingDisk, crashes, record_steps
from tests.support.fake_system import FakeMachine, JumpingClock
from tests.support.state_scene import scene

__all__ = ["scene"]


SETTINGS = ".claude/settings.json"


def home(disk: Disk | None = None) -> CommHome:
    return CommHome("/nowhere", disk or Disk(), JumpingClock(), FakeMachine().start())


def add(settings: dict[str, Any]) -> dict[str, Any]:
    return {**settings, "added": True}


@pytest.fixture
def file(tmp_path: Path) -> Path:
    """Return a settings file that a person wrote."""
    path = tmp_path / "settings.json"
    path.write_text('{\n    "model": "opus",\n    "é": [1.50, "项目"]\n}')
    path.chmod(0o640)
    return path


def test_edit_keeps_the_layout_and_mode_and_leaves_a_backup_beside_the_file(file: Path) -> None:
    before = file.read_bytes()
    done = hook_settings.edit_settings(home(), str(file), add)
    assert isinstance(done, SettingsFileRewritten)
    assert (
        file.read_text()
        == '{\n    "model": "opus",\n    "é": [\n        1.5,\n        "项目"\n    ],\n    "added": true\n}'
    )
    backup = Path(done.backup)
    assert backup.parent == file.parent
    assert (backup.read_bytes(), backup.stat().st_mode & 0o777) == (before, 0o640)
    assert file.stat().st_mode & 0o777 == 0o640
    assert sorted(path.name for path in file.parent.iterdir()) == sorted([file.name, backup.name])


def test_unchanged_file_is_not_written(file: Path) -> None:
    seen = file.stat()
    assert hook_settings.edit_settings(home(), str(file), dict) == SettingsFileUnchanged()
    assert (file.stat().st_ino, file.stat().st_mtime_ns) == (seen.st_ino, seen.st_mtime_ns)
    assert list(file.parent.iterdir()) == [file]


def test_missing_file_is_created_private_or_not_at_all(tmp_path: Path) -> None:
    path = tmp_path / "new" / "settings.json"
    assert hook_settings.edit_settings(home(), str(path), add, create=False) == SettingsFileUnchanged()
    assert not path.parent.exists()
    assert hook_settings.edit_settings(home(), str(path), add) == SettingsFileRewritten("")
    assert path.read_text() == '{\n  "added": true\n}\n'
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("dangling", [False, True])
def test_edit_writes_to_the_target_of_a_link_and_keeps_the_link(file: Path, tmp_path: Path, dangling: bool) -> None:
    place = tmp_path / "dotfiles" / "claude.json"
    place.parent.mkdir()
    if not dangling:
        file.rename(place)
    else:
        file.unlink()
    file.symlink_to(os.path.relpath(place, file.parent))
    assert isinstance(hook_settings.edit_settings(home(), str(file), add), SettingsFileRewritten)
    assert file.is_symlink()
    assert json.loads(place.read_text())["added"] is True


@pytest.mark.parametrize(
    "data",
    [b"{", b"[]", b"null", b'{"a":1,"a":2}', b"// c\n{}", b'{"a":1,}', b'{"a":"\xff"}', b'{"a":NaN}'],
)  # fmt: skip
def test_file_that_is_not_one_strict_json_object_is_left_alone(file: Path, data: bytes) -> None:
    file.write_bytes(data)
    with pytest.raises(RefusedError, match="is left alone: "):
        hook_settings.edit_settings(home(), str(file), add)
    assert file.read_bytes() == data
    assert list(file.parent.iterdir()) == [file]


def test_path_that_is_not_a_regular_file_is_left_alone(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    for path in (tmp_path, tmp_path / "pipe"):
        with pytest.raises(RefusedError, match="it is no file"):
            hook_settings.edit_settings(home(), str(path), add)


def test_backups_from_the_same_second_do_not_overwrite_each_other(file: Path) -> None:
    backups = set()
    for number in range(3):
        done = hook_settings.edit_settings(home(), str(file), lambda settings, n=number: {**settings, "n": n})  # type: ignore[misc]
        assert isinstance(done, SettingsFileRewritten)
        backups.add(done.backup)
    assert len(backups) == 3


class _Busy(Disk):
    """A disk on which another program changes the file after each of its first reads."""

    def __init__(self, path: Path, times: int) -> None:
        self.path = path
        self.times = times
        self.reads = 0

    def read(self, path: str) -> bytes:
        data = super().read(path)
        if path == str(self.path):
            self.reads += 1
            if self.reads % 2 and self.reads < 2 * self.times:
                self.path.write_text(json.dumps({"theirs": self.reads}))
        return data


def test_concurrent_change_by_another_program_is_kept_along_with_ours(file: Path) -> None:
    done = hook_settings.edit_settings(home(_Busy(file, 2)), str(file), add)
    assert isinstance(done, SettingsFileRewritten)
    assert json.loads(file.read_text()) == {"theirs": 3, "added": True}
    assert sorted(path.name for path in file.parent.iterdir()) == sorted([file.name, Path(done.backup).name])


def test_file_that_another_program_keeps_changing_is_left_alone(file: Path) -> None:
    with pytest.raises(UnreadableError, match="another program keeps changing it"):
        hook_settings.edit_settings(home(_Busy(file, 99)), str(file), add)
    assert "theirs" in json.loads(file.read_text())
    assert list(file.parent.iterdir()) == [file]


def test_disk_failure_at_any_step_leaves_the_file_intact_and_no_leftovers(file: Path) -> None:
    before = file.read_bytes()
    steps = record_steps(lambda disk: hook_settings.edit_settings(home(disk), str(file), add))
    after = file.read_bytes()
    for at, step in enumerate(steps, 1):
        for path in file.parent.iterdir():
            path.unlink()
        file.write_bytes(before)
        file.chmod(0o640)
        disk = FailingDisk(at, errno.ENOSPC)
        try:
            hook_settings.edit_settings(home(disk), str(file), add)
        except SotError:
            assert file.read_bytes() == before, str(step)
            assert list(file.parent.iterdir()) == [file], str(step)
        else:
            assert file.read_bytes() == after, str(step)
        assert file.stat().st_mode & 0o777 == 0o640, str(step)
        disk.close_descriptors()


def test_rename_that_worked_but_reported_an_error_counts_and_the_old_text_is_kept(
    file: Path,
) -> None:
    before = file.read_bytes()
    steps = record_steps(lambda disk: hook_settings.edit_settings(home(disk), str(file), add))
    rename = [step.name for step in steps].index("rename") + 1
    for path in file.parent.glob("*.bak"):
        path.unlink()
    file.write_bytes(before)
    done = hook_settings.edit_settings(home(FailingDisk(rename, errno.EIO, lie=True)), str(file), add)
    assert isinstance(done, SettingsFileRewritten)
    assert Path(done.backup).read_bytes() == before
    assert json.loads(file.read_text())["added"] is True


def test_file_stays_intact_if_the_process_dies_at_any_step(file: Path) -> None:
    before = file.read_bytes()
    steps = record_steps(lambda disk: hook_settings.edit_settings(home(disk), str(file), add))
    after = file.read_bytes()
    for at in range(1, len(steps) + 1):
        for path in file.parent.iterdir():
            path.unlink()
        file.write_bytes(before)
        assert crashes(lambda at=at: hook_settings.edit_settings(home(CrashingDisk(at)), str(file), add))  # type: ignore[misc]
        assert file.read_bytes() in {before, after}


@pytest.mark.parametrize(
    ("agent", "environ", "place"),
    [
        ("claude", {"HOME": "/h"}, "/h/.claude/settings.json"),
        ("claude", {"HOME": "/h", "CLAUDE_CONFIG_DIR": "/c"}, "/c/settings.json"),
        ("codex", {"HOME": "/h"}, "/h/.codex/hooks.json"),
        ("codex", {"HOME": "/h", "CODEX_HOME": "/x"}, "/x/hooks.json"),
    ],
)
def test_each_agent_has_its_own_settings_path(agent: str, environ: dict[str, str], place: str) -> None:
    assert hook_settings.user_settings_path(environ, agent) == place


def test_old_and_new_text_are_flushed_before_the_replace_and_the_folder_after_it(
    file: Path,
) -> None:
    steps = record_steps(lambda disk: hook_settings.edit_settings(home(disk), str(file), add))
    told = [step.name for step in steps if step.name in {"write", "flush", "flush_folder", "rename"}]
    assert told == ["write", "flush", "write", "flush", "rename", "flush_folder"]


@pytest.mark.guard
def test_hook_commands_quote_a_path_with_shell_characters(scene, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["/my tools/sot-tui"])
    assert settings.get_shell_quoted_executable_path(scene.environ) == "'/my tools/sot-tui'"
    assert b"'/my tools/sot-tui'" in skills.render_skill_file(plugin.HOOKS_FILE)


@pytest.mark.guard
def test_uninstall_keeps_newer_settings_if_the_backup_is_outdated(scene):
    scene.write(f"{SETTINGS}.2026-01-01T000000Z.bak", {"model": "old"})
    path = str(scene.write(SETTINGS, with_hooks() | {"model": "new"}))
    settings.edit_settings(scene.home, path, hook_entries.with_hooks_removed, create=False)
    assert settings.read_settings(scene.home, path).settings == {"model": "new"}


@pytest.mark.guard
def test_refusal_names_the_file_whose_status_line_is_not_a_command(scene):
    path = str(scene.write(SETTINGS, {status_line.KEY: {"type": "static", "command": "text"}}))
    with pytest.raises(RefusedError, match=r"settings\.json is left alone"):
        settings.edit_settings(scene.home, path, lambda old: status_line.with_status_line_installed(old, scene.environ))


@pytest.mark.guard
def test_our_status_line_is_left_alone_once_the_user_has_extended_it(scene):
    extended = status_line.with_status_line_installed({}, scene.environ)
    extended[status_line.KEY]["command"] += "; date"
    assert status_line.with_status_line_installed(extended, scene.environ) == extended
    assert status_line.with_status_line_uninstalled(extended) == extended
