"""The runner of migrations, on made-up steps."""

import errno
import json
import stat

import pytest

from sot_tui.base import race_points
from sot_tui.base.clock import SystemClock
from sot_tui.base.disk import Disk
from sot_tui.migrations import runner


class Killed(BaseException):
    pass


def rename_key(old, new):
    def convert(fields):
        for record in fields["records"]:
            if old in record:
                record[new] = record.pop(old)

    def step(files, root):
        for name in ("a.json", "b.json"):
            files.edit_json(f"{root}/{name}", convert)

    return step


STEPS = {54: rename_key("first", "second"), 55: rename_key("second", "third")}
OLD = '{"records": [{"first": 1}]}'
NEW = {"records": [{"third": 1}]}


def make_data(root, disk=None):
    root.mkdir(exist_ok=True)
    (root / "a.json").write_text(OLD)
    (root / "b.json").write_text(OLD)
    (root / "format.json").write_text('{"name": "kept", "format": 1}')
    files = (f"{root}/format.json", f"{root}/lock", f"{root}/backups")
    return runner.StoredData(disk or Disk(), SystemClock(), "the data", 55, *files, {"state": str(root)})


def migrate(data):
    with data.hold_lock():
        runner.run_steps(data, STEPS, data.folders["state"])


def read(path):
    return json.loads(path.read_text())


def test_steps_run_in_order_and_the_private_backup_has_the_originals(tmp_path):
    migrate(make_data(tmp_path))
    assert read(tmp_path / "a.json") == NEW
    assert read(tmp_path / "format.json") == {"name": "kept", "format": 55}
    (backup,) = tmp_path.glob("backups/*/state")
    assert (backup / "a.json").read_text() == OLD
    assert read(backup / "format.json") == {"name": "kept", "format": 1}
    assert stat.S_IMODE((backup / "a.json").stat().st_mode) == 0o600
    assert stat.S_IMODE(backup.stat().st_mode) == 0o700


def test_migration_that_is_killed_at_any_write_is_finished_by_the_next(tmp_path):
    for count in range(100):
        root = tmp_path / str(count)
        data = make_data(root)
        writes = iter(range(count))

        def kill_at_last_write(_, writes=writes):
            if next(writes, None) is None:
                raise Killed

        race_points.set_race_point_listener(kill_at_last_write)
        try:
            migrate(data)
            break
        except Killed:
            assert not data.is_current()
            assert (root / "a.json").read_text() == OLD or read(root / "format.json")["format"] == 55
        finally:
            race_points.set_race_point_listener(None)
        migrate(data)
        assert [read(root / "a.json"), read(root / "b.json")] == [NEW, NEW]
        assert [path.read_text() for path in root.glob("backups/*/state/?.json")] == [OLD, OLD]
    assert count > 8


@pytest.mark.parametrize("text", ["{", '{"records": 3}', '{"records": [{"first": 1}], "format": 2}'])
def test_damaged_or_newer_file_stays_and_does_not_stop_the_others(tmp_path, text):
    data = make_data(tmp_path)
    (tmp_path / "a.json").write_text(text)
    migrate(data)
    assert (tmp_path / "a.json").read_text() == text
    assert read(tmp_path / "b.json") == NEW
    assert data.is_current()


def test_unreadable_file_is_converted_once_it_can_be_read(tmp_path):
    class FailingDisk(Disk):
        def read_with_size_limit(self, path, limit):
            if path.endswith("a.json"):
                raise OSError(errno.EIO, "Input/output error")
            return super().read_with_size_limit(path, limit)

    data = make_data(tmp_path, FailingDisk())
    migrate(data)
    assert read(tmp_path / "b.json") == NEW
    migrate(data.replace(disk=Disk()))
    assert read(tmp_path / "a.json") == NEW


def test_full_disk_is_an_error_only_if_something_must_change(tmp_path):
    class FullDisk(Disk):
        def write(self, *_):
            raise OSError(errno.ENOSPC, "No space left on device")

    data = make_data(tmp_path, FullDisk())
    with pytest.raises(runner.MigrationError, match="nothing is lost: No space left on device"):
        migrate(data)
    assert (tmp_path / "a.json").read_text() == OLD
    (tmp_path / "a.json").unlink()
    (tmp_path / "b.json").unlink()
    migrate(data)


def test_newer_data_is_refused_untouched(tmp_path):
    data = make_data(tmp_path)
    (tmp_path / "format.json").write_text('{"format": 56}')
    with pytest.raises(runner.MigrationError, match=r"a newer sot-tui wrote it \(format 56\)"):
        migrate(data)
    assert (tmp_path / "a.json").read_text() == OLD


def test_damaged_format_file_is_kept_and_every_step_runs(tmp_path):
    data = make_data(tmp_path)
    (tmp_path / "format.json").write_text("{")
    migrate(data)
    assert read(tmp_path / "a.json") == NEW
    assert [path.read_text() for path in tmp_path.glob("format.json.damaged-*")] == ["{"]
