"""Setup changes only what it has shown, and its removal takes only what it has created."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.base import program
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.hooks import plugin
from sot_tui.setup import scripts, services
from sot_tui.setup.other_terminals import SetupComponent as Part
from tests.setup.unit.stand_ins import account
from tests.terminals.rows.fake_capsules import BreakableDisk

__all__ = ["account"]

pytestmark = pytest.mark.guard


def test_removal_deletes_and_forgets_everything_that_setup_created(account):
    account.apply()
    account.apply(remove=True)
    assert (list(account.settings.parent.rglob("*.*")), account.bin.exists()) == ([], False)
    account.settings.write_text("{}")
    scripts.install_scripts(account.home, "0")
    account.apply()
    account.apply(remove=True)
    assert (account.read(), (account.bin / "comm-send.sh").exists()) == ({}, True)


@pytest.mark.parametrize("edit", ["add", "empty", "link", "delete"])
def test_removal_keeps_the_users_changes_to_the_created_settings(account, tmp_path, edit):
    account.apply(account.only(Part.HOOKS))
    plan = account.plan(remove=True)
    if edit == "link":
        account.settings.symlink_to(account.settings.rename(tmp_path / "dotfile"))
    elif edit == "delete":
        account.settings.unlink()
    else:
        account.settings.write_text(json.dumps(account.read() | {"model": "opus"} if edit == "add" else {}))
    assert account.apply(plan).problems == ()
    assert (account.settings.exists() and account.read()) == {"add": {"model": "opus"}, "delete": False}.get(edit, {})


@pytest.mark.parametrize(("part", "key"), [(Part.HOOKS, "hooks"), (Part.STATUS_LINE, "statusLine")])
def test_setup_installs_only_the_part_that_was_shown(account, part, key):
    scripts.install_scripts(account.home, "0")
    account.apply(account.only(part))
    assert (list(account.read()), os.listdir(account.settings.parent)) == ([key], ["settings.json"])
    account.apply(remove=True)
    assert (account.bin / "comm-send.sh").exists()


def test_setup_says_that_the_users_own_conflicting_files_stay(account):
    account.apply(account.only(Part.STATUS_LINE))
    line = account.read()["statusLine"]
    account.settings.write_text(json.dumps({"statusLine": line | {"command": line["command"] + "; date"}}))
    assert "was edited, and stays" in account.plan().notes[0]
    account.settings.write_text('{"statusLine": 1}')
    target = account.plan().changes[0].target
    for path in (
        Path(next(iter(target.get_extra_files_to_install().values()))),
        Path(target.folder, plugin.INSTALL_FOLDER, "SKILL.md"),
    ):
        path.parent.mkdir(parents=True)
        path.write_text("Mine")
    assert [("is your own" in note, "no status line" in note) for note in account.plan().notes] == [
        (True, False)
    ] * 2 + [(False, True)]


def test_setup_keeps_and_reports_a_file_that_becomes_unusable(account):
    plan = account.plan()
    account.settings.write_text("{")
    ensure_comm_home(account.home)
    account.bin.touch()
    assert (len(account.plan().problems), len(account.apply(plan).problems)) == (1, 2)
    assert (account.settings.read_text(), account.bin.is_file()) == ("{", True)


def test_setup_writes_nothing_if_run_from_a_cache_or_not_needed(account, monkeypatch):
    monkeypatch.setattr(program, "format_temporary_install_warning", lambda _: "it runs from a cache")
    with pytest.raises(RefusedError, match="nothing was written"):
        account.apply()
    account.settings.parent.rmdir()
    assert account.plan().is_empty
    account.settings.parent.mkdir()
    account.bin.mkdir(parents=True)
    (account.bin / "comm-send.sh").write_text("theirs")
    assert account.plan().scripts == ""


def test_removing_the_scripts_keeps_those_of_other_programs(account):
    scripts.install_scripts(account.home, "0")
    for name in ("comm-send.sh", "../VERSION"):
        (account.bin / name).write_text("theirs")
    (account.bin / "../outside").write_bytes(scripts.render_script("comm-poll.sh"))
    with (account.bin / scripts.MANIFEST).open("a") as manifest:
        manifest.write("..\n../outside\na\0b\n")
    scripts.uninstall_scripts(account.home)
    assert (account.bin / scripts.MANIFEST).read_text() == "comm-send.sh\n"
    (account.bin / "comm-send.sh").unlink()
    scripts.uninstall_scripts(account.home)
    assert {"VERSION", "outside"} <= set(os.listdir(account.home.path))


def test_scripts_do_not_count_as_installed_if_one_is_a_link_or_unreadable(account):
    scripts.install_scripts(account.home, "0")
    (account.bin / "comm-send.sh").symlink_to((account.bin / "comm-send.sh").rename(account.bin / "mine"))
    assert scripts.inspect_scripts(account.home, "0").state is scripts.ScriptsInstallState.FOREIGN
    assert scripts.inspect_scripts(CommHome(str(account.bin / "mine")), "0").state is scripts.ScriptsInstallState.UNREAD


def test_setup_names_the_hooks_or_service_file_that_cannot_be_written(account, tmp_path):
    account.settings.write_text('{"hooks": 1}')
    assert "settings.json is left alone" in account.plan().problems[0]
    home = account.home.replace(disk=BreakableDisk())
    unit = services.build_service_file({"HOME": str(tmp_path)}, "/sotd", "linux")
    services.install_service_file(home, unit)
    home.disk.broken = {"replace": "", "unlink": ""}
    with pytest.raises(UnreadableError, match="could not be written"):
        services.install_service_file(home, unit.replace(text="new"))
    with pytest.raises(UnreadableError, match="could not be removed"):
        services.uninstall_service_file(home, unit)
