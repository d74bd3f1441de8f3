"""The engine and the folder under it."""

import os
import shutil
from pathlib import Path

import pytest

from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.comm.initializer import MailFolderInitializer
from sot_tui.engine.service import Engine
from tests.support.polling import eventually


@pytest.mark.local_disk
async def test_recreated_home_gets_the_record_again(comm_home: Path) -> None:
    """Without the record nobody could send until the dashboard was opened again."""
    record = comm_home / "inbox-lock-manager"
    async with Engine(CommHome(str(comm_home)), {**os.environ, "SOT_SELF_HOST": "box"}, tick_s=0.05) as engine:
        await eventually(record.exists, "the record at the start")
        await eventually(lambda: engine.fleet.operator in engine.fleet.registry_entries, "the operator's join")
        shutil.rmtree(comm_home)
        await eventually(lambda: engine.fleet.registry.missing, "a look at the missing home")
        assert not comm_home.exists(), "a home that a person removed is not put back"
        ensure_comm_home(CommHome(str(comm_home)))
        await eventually(record.exists, "the record in the new home")


@pytest.mark.local_disk
async def test_home_that_was_seen_half_deleted_is_not_put_back(comm_home, monkeypatch):
    read_fingerprint = MailFolderInitializer._read_mail_folder_fingerprint
    readings = []

    def read_during_deletion(initializer):
        if len(readings) == 1:
            (comm_home / "inbox-lock-manager").unlink()
        fingerprint = read_fingerprint(initializer)
        if len(readings) == 1:
            comm_home.rename(comm_home.with_name("deleted"))
        readings.append(fingerprint)
        return fingerprint

    async with Engine(CommHome(str(comm_home)), {**os.environ, "SOT_SELF_HOST": "box"}, tick_s=0.05) as engine:
        await eventually(lambda: engine.fleet.operator in engine.fleet.registry_entries, "the operator's join")
        monkeypatch.setattr(MailFolderInitializer, "_read_mail_folder_fingerprint", read_during_deletion)
        await eventually(lambda: len(readings) > 3, "further looks at the home")
        assert not comm_home.exists()
