"""Removing a machine deletes the secrets that it was sent, and names those that remain."""

from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.git import side_folders
from tests.planned.night import git
from tests.servers.test_sending import TOPIC

pytestmark = [pytest.mark.slow, pytest.mark.guard]


def send_secrets(pair, *, has_phone=False):
    pair.send_project()
    assert pair.ask("send_secrets", secrets={"files": [".env"], "has_phone": has_phone})["good"]


def list_copies(pair, name=".env"):
    return sorted(str(path.parent.name) for path in pair.atlas.folder.rglob(name))


def test_secrets_go_with_the_machine_unless_they_were_edited_there(pair):
    for folder in (".config", "../config"):
        pair.night.machine.write(f"{folder}/sot/ntfy-url", TOPIC)
    send_secrets(pair, has_phone=True)
    git(pair.copy, "config", "sot-tui.copy", ".env")
    pair.finish_night("one", "two")
    edited, _ = pair.list_worktrees()
    (pair.atlas.home / f"worktrees/shop-wt-{edited}/.env").write_text("KEY=mine\n")
    (scratch,) = pair.atlas.folder.glob(f"**/tui/{side_folders.SCRATCH}/*/work/shop")
    (scratch / ".env").write_text("KEY=1\n")  # as after a check that was killed
    (pair.project / ".env").write_text("KEY=2\n")  # the worktrees keep the earlier version
    assert pair.ask("send_secrets", secrets={"files": [".env"]})["good"]
    assert len(list_copies(pair)) == 4

    output = pair.run("machine", "remove", "atlas")
    assert f".env, your phone's address, from {pair.copy}" in output
    assert f"shop-wt-{edited}/.env: it was edited there" in output
    assert list_copies(pair) == [f"shop-wt-{edited}"]
    assert list_copies(pair, "ntfy-url") == []


def test_secrets_on_a_machine_that_cannot_be_reached_are_named(pair):
    send_secrets(pair)
    pair.atlas.disconnect()
    output = pair.run("machine", "remove", "atlas")
    assert "Removed atlas" in output
    assert f"Remains    .env, for {pair.copy}: atlas cannot be reached" in output


def test_dashboard_takes_secrets_back_but_not_a_phone_address_that_was_set_there(pair):
    send_secrets(pair)
    topic = Path(paths.ntfy_url_file_path(pair.atlas.env))
    topic.parent.mkdir(parents=True, exist_ok=True)
    topic.write_text(TOPIC)
    outcome = pair.night.machine.run_engine_command("take_back_secrets", machine="atlas")
    assert outcome["removed"] == [f".env, from {pair.copy} and its worktrees"]
    assert "A phone's address that was set there" in outcome["remaining"][0]
    assert topic.exists()
    assert list_copies(pair) == []
