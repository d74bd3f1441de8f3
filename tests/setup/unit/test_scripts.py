"""The scripts of the comm home: what an install writes, what it leaves alone, and what a death on the way leaves."""

import errno
import os
import stat
from contextlib import suppress
from pathlib import Path

import pytest
from msgspec.structs import astuple

from sot_tui.base import program
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.cli.dispatch import SUBCOMMANDS
from sot_tui.comm.home import CommHome
from sot_tui.hooks.subagent import SESSION_VERBS
from sot_tui.setup import other_sotd, scripts, services
from sot_tui.setup.scripts import (
    MANIFEST,
    SCRIPTS,
    STEWARD,
    STEWARD_VERBS,
    ScriptsInspectionResult,
    ScriptsInstallState,
    inspect_scripts,
    install_scripts,
)
from tests.protocol.faults.disks import CrashingDisk, FailingDisk, crashes, record_steps

pytestmark = pytest.mark.disk

THEIRS = "#!/usr/bin/env bash\n# another client's\n"


@pytest.fixture
def home(tmp_path: Path) -> CommHome:
    return CommHome(str(tmp_path / "comm"))


@pytest.fixture(params=[3, pytest.param(len(SCRIPTS), marks=pytest.mark.torture)])
def _some_scripts(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each script takes the same steps, so a first, a middle and a last one stand for all."""
    monkeypatch.setattr(scripts, "SCRIPTS", dict(list(SCRIPTS.items())[: request.param]))


def bin_of(home: CommHome) -> Path:
    return Path(home.path, "bin")


def record(home: CommHome) -> list[str]:
    return bin_of(home).joinpath(MANIFEST).read_text().splitlines()


def another_install(home: CommHome, *names: str) -> None:
    bin_of(home).mkdir(parents=True)
    for name in names:
        bin_of(home).joinpath(name).write_text(THEIRS)
    bin_of(home).joinpath(MANIFEST).write_text("".join(f"{name}\n" for name in names))


def test_each_script_maps_to_an_existing_verb() -> None:
    assert set(SCRIPTS.values()) <= set(SUBCOMMANDS)
    assert all(verb.startswith(SESSION_VERBS) for verb in SCRIPTS.values())
    assert set(STEWARD_VERBS) <= set(SUBCOMMANDS)


@pytest.mark.parametrize("umask", [0o022, 0o000, 0o077])
def test_first_install_writes_the_scripts_record_and_stamp(home: CommHome, umask: int) -> None:
    before = os.umask(umask)
    try:
        done = install_scripts(home, "1.2.3")
    finally:
        os.umask(before)
    assert done.written == tuple(sorted(SCRIPTS))
    assert sorted(os.listdir(bin_of(home))) == sorted([MANIFEST, *SCRIPTS])
    assert record(home) == sorted(SCRIPTS)
    assert Path(home.path, "VERSION").read_text() == "sot-tui 1.2.3\n"
    assert {stat.S_IMODE(bin_of(home).joinpath(name).stat().st_mode) for name in SCRIPTS} == {0o755}
    assert stat.S_IMODE(bin_of(home).stat().st_mode) == 0o755
    assert stat.S_IMODE(os.stat(home.path).st_mode) == 0o700


def _changed_at(home: CommHome) -> dict[Path, tuple[int, int]]:
    """Return which file lies at each path, and when it last changed; a look at a folder changes when it was read."""
    found = ((path, path.stat()) for path in Path(home.path).rglob("*"))
    return {path: (about.st_ino, about.st_ctime_ns) for path, about in found}


def test_repeated_install_touches_no_file(home: CommHome) -> None:
    install_scripts(home, "1.2.3")
    before = _changed_at(home)
    assert install_scripts(home, "1.2.3").written == ()
    assert _changed_at(home) == before


def test_install_repairs_our_outdated_or_inaccessible_script(home: CommHome) -> None:
    install_scripts(home, "1.2.3")
    bin_of(home).joinpath("comm-poll.sh").write_bytes(scripts.render_script("comm-poll.sh") + b"# older\n")
    bin_of(home).joinpath("comm-send.sh").chmod(0o600)
    assert install_scripts(home, "1.2.4").written == ("comm-poll.sh",)
    assert stat.S_IMODE(bin_of(home).joinpath("comm-send.sh").stat().st_mode) == 0o755
    assert Path(home.path, "VERSION").read_text() == "sot-tui 1.2.4\n"


def test_install_over_another_client_is_refused_and_writes_nothing(home: CommHome) -> None:
    another_install(home, "comm-join.sh", "comm-matrix.sh")
    before = {path: path.read_bytes() for path in bin_of(home).iterdir()}
    with pytest.raises(
        RefusedError, match=r"/bin has another program's scripts \(comm-join\.sh\); nothing was written"
    ):
        install_scripts(home, "1.2.3")
    assert {path: path.read_bytes() for path in bin_of(home).iterdir()} == before
    assert not Path(home.path, "VERSION").exists()


def test_install_is_refused_if_only_another_clients_stamp_is_there(home: CommHome) -> None:
    Path(home.path).mkdir()
    Path(home.path, "VERSION").write_text("0123abc\n")
    with pytest.raises(RefusedError, match="VERSION"):
        install_scripts(home, "1.2.3")
    assert Path(home.path, "VERSION").read_text() == "0123abc\n"


def test_forced_install_writes_only_our_names_and_keeps_the_other_clients_files(
    home: CommHome,
) -> None:
    another_install(home, "comm-join.sh", "comm-matrix.sh")
    bin_of(home).joinpath("mine.sh").write_text("echo mine\n")
    assert install_scripts(home, "1.2.3", force=True).removed == ()
    assert bin_of(home).joinpath("comm-join.sh").read_bytes() == scripts.render_script("comm-join.sh")
    assert bin_of(home).joinpath("comm-matrix.sh").read_text() == THEIRS
    assert bin_of(home).joinpath("mine.sh").read_text() == "echo mine\n"
    assert record(home) == sorted([*SCRIPTS, "comm-matrix.sh"])
    assert install_scripts(home, "1.2.3").written == ()  # and from now on it is ours


def test_install_never_writes_to_the_target_of_a_linked_script(home: CommHome, tmp_path: Path) -> None:
    target = tmp_path / "checkout.sh"
    target.write_text(THEIRS)
    bin_of(home).mkdir(parents=True)
    bin_of(home).joinpath("comm-join.sh").symlink_to(target)
    with pytest.raises(RefusedError):
        install_scripts(home, "1.2.3")
    install_scripts(home, "1.2.3", force=True)
    assert target.read_text() == THEIRS
    assert not bin_of(home).joinpath("comm-join.sh").is_symlink()


def test_install_into_a_linked_folder_is_refused_even_when_forced(home: CommHome, tmp_path: Path) -> None:
    checkout = tmp_path / "checkout"
    checkout.mkdir()
    Path(home.path).mkdir()
    bin_of(home).symlink_to(checkout)
    with pytest.raises(RefusedError, match="not a folder"):
        install_scripts(home, "1.2.3", force=True)
    assert os.listdir(checkout) == []


def test_install_removes_a_script_that_is_no_longer_shipped_only_by_its_record(home: CommHome) -> None:
    """UPG-02: retired scripts are deleted if an earlier install listed them in its record."""
    install_scripts(home, "1.2.3")
    ours = scripts.render_script("comm-join.sh")
    for name in ("comm-old.sh", "comm-old.sh.bak", "comm-unrecorded.sh"):
        bin_of(home).joinpath(name).write_bytes(ours)
    bin_of(home).joinpath("comm-edited.sh").write_text(THEIRS)
    outside = Path(home.path, "outside.sh")
    outside.write_bytes(ours)
    with bin_of(home).joinpath(MANIFEST).open("a") as file:
        file.write("comm-old.sh\ncomm-edited.sh\n../outside.sh\ncomm-gone.sh\n")
    assert install_scripts(home, "1.2.4").removed == ("comm-old.sh",)
    left = set(os.listdir(bin_of(home)))
    assert "comm-old.sh" not in left
    assert {"comm-old.sh.bak", "comm-unrecorded.sh", "comm-edited.sh"} <= left
    assert outside.read_bytes() == ours


@pytest.mark.usefixtures("_some_scripts")
def test_install_killed_at_any_step_leaves_whole_recorded_files_and_the_next_finishes(
    tmp_path: Path,
) -> None:
    steps = len(record_steps(lambda disk: install_scripts(CommHome(str(tmp_path / "whole"), disk=disk), "1.2.3")))
    for number in range(1, steps + 1):
        home = CommHome(str(tmp_path / f"comm{number}"))
        disk = CrashingDisk(number)
        assert crashes(lambda home=home, disk=disk: install_scripts(home.replace(disk=disk), "1.2.3"))  # type: ignore[misc]
        written = {path.name: path.read_bytes() for path in bin_of(home).glob("comm-*")}
        assert all(text == scripts.render_script(name) for name, text in written.items())
        assert set(written) <= set(record(home) if written else [])
        install_scripts(home, "1.2.3")
        assert set(scripts.SCRIPTS) <= set(os.listdir(bin_of(home)))
        assert {stat.S_IMODE(bin_of(home).joinpath(name).stat().st_mode) for name in (".", *scripts.SCRIPTS)} == {0o755}


@pytest.mark.usefixtures("_some_scripts")
def test_disk_failure_at_any_install_step_gives_one_sentence_and_no_torn_script(tmp_path: Path) -> None:
    steps = len(record_steps(lambda disk: install_scripts(CommHome(str(tmp_path / "whole"), disk=disk), "1.2.3")))
    for number in range(1, steps + 1):
        home = CommHome(str(tmp_path / f"comm{number}"))
        with suppress(UnreadableError):
            install_scripts(home.replace(disk=FailingDisk(number, errno.ENOSPC)), "1.2.3")
        assert all(path.read_bytes() == scripts.render_script(path.name) for path in bin_of(home).glob("comm-*"))
        install_scripts(home, "1.2.3")
        assert record(home) == sorted(scripts.SCRIPTS)


# -- the notifier's name ----------------------------------------------------------------------------------------------


def test_unrequested_steward_is_not_installed_and_a_file_of_that_name_is_untouched(home: CommHome) -> None:
    install_scripts(home, "1.2.3")
    assert not bin_of(home).joinpath(STEWARD).exists()
    assert STEWARD not in record(home)
    bin_of(home).joinpath(STEWARD).write_text(THEIRS)
    for force in (False, True):
        assert install_scripts(home, "1.2.4", force=force).total == len(SCRIPTS)
    assert install_scripts(home, "1.2.4", steward=False).removed == ()
    assert bin_of(home).joinpath(STEWARD).read_text() == THEIRS
    assert scripts.inspect_scripts(home, "1.2.4").state is ScriptsInstallState.INSTALLED


def test_requested_steward_is_installed_updated_and_removed_when_no_longer_wanted(home: CommHome) -> None:
    done = install_scripts(home, "1.2.3", steward=True)
    assert (STEWARD in done.written, done.total) == (True, len(SCRIPTS) + 1)
    assert record(home) == sorted([*SCRIPTS, STEWARD])
    assert stat.S_IMODE(bin_of(home).joinpath(STEWARD).stat().st_mode) == 0o755
    assert install_scripts(home, "1.2.3").written == ()
    bin_of(home).joinpath(STEWARD).write_bytes(scripts.render_script(STEWARD) + b"# older\n")
    found = scripts.inspect_scripts(home, "1.2.3")
    assert (found.state, found.names) == (ScriptsInstallState.OTHER_VERSION, (STEWARD,))
    assert install_scripts(home, "1.2.3").written == (STEWARD,)
    assert scripts.inspect_scripts(home, "1.2.3").state is ScriptsInstallState.INSTALLED
    done = install_scripts(home, "1.2.3", steward=False)
    assert (done.removed, done.total) == ((STEWARD,), len(SCRIPTS))
    assert not bin_of(home).joinpath(STEWARD).exists()
    assert record(home) == sorted(SCRIPTS)


def test_steward_is_refused_even_when_forced_if_another_program_has_the_name(home: CommHome, tmp_path: Path) -> None:
    theirs = tmp_path / "their-steward"
    theirs.write_text(THEIRS)
    bin_of(home).mkdir(parents=True)
    bin_of(home).joinpath(STEWARD).symlink_to(theirs)
    for force in (False, True):
        with pytest.raises(RefusedError, match=r"/bin has another program named steward, .*; nothing was written"):
            install_scripts(home, "1.2.3", force=force, steward=True)
    assert os.listdir(bin_of(home)) == [STEWARD]
    assert theirs.read_text() == THEIRS


def test_program_that_replaced_the_steward_stays_and_the_rest_is_installed(home: CommHome) -> None:
    install_scripts(home, "1.2.3", steward=True)
    bin_of(home).joinpath(STEWARD).write_text(THEIRS)
    assert install_scripts(home, "1.2.4").total == len(SCRIPTS)
    assert install_scripts(home, "1.2.4", steward=False).removed == ()
    assert bin_of(home).joinpath(STEWARD).read_text() == THEIRS


def test_our_unrecorded_steward_stays(home: CommHome) -> None:
    """UPG-02: an install deletes only files whose names are in its record."""
    install_scripts(home, "1.2.3")
    bin_of(home).joinpath(STEWARD).write_bytes(scripts.render_script(STEWARD))
    assert install_scripts(home, "1.2.3", steward=False).removed == ()
    assert bin_of(home).joinpath(STEWARD).exists()


@pytest.mark.usefixtures("_some_scripts")
def test_steward_is_whole_and_recorded_or_absent_if_an_install_dies_at_any_step(tmp_path: Path) -> None:
    steps = len(
        record_steps(lambda disk: install_scripts(CommHome(str(tmp_path / "whole"), disk=disk), "1.2.3", steward=True))
    )
    for number in range(1, steps + 1):
        home = CommHome(str(tmp_path / f"comm{number}"))
        disk = CrashingDisk(number)
        assert crashes(lambda home=home, disk=disk: install_scripts(home.replace(disk=disk), "1.2.3", steward=True))  # type: ignore[misc]
        if bin_of(home).joinpath(STEWARD).exists():
            assert bin_of(home).joinpath(STEWARD).read_bytes() == scripts.render_script(STEWARD)
            assert STEWARD in record(home)
        install_scripts(home, "1.2.3", steward=False)
        assert not bin_of(home).joinpath(STEWARD).exists()
        assert set(scripts.SCRIPTS) <= set(os.listdir(bin_of(home)))


def test_script_status_follows_the_rules_of_an_install(home: CommHome) -> None:
    assert inspect_scripts(home, "1.2.3").state is ScriptsInstallState.MISSING
    install_scripts(home, "1.2.3")
    assert inspect_scripts(home, "1.2.3") == ScriptsInspectionResult(
        ScriptsInstallState.INSTALLED, str(bin_of(home)), "sot-tui 1.2.3", (), ""
    )
    assert inspect_scripts(home, "1.2.4").state is ScriptsInstallState.OTHER_VERSION
    bin_of(home).joinpath("comm-join.sh").unlink()
    assert astuple(inspect_scripts(home, "1.2.3"))[::3] == (ScriptsInstallState.INCOMPLETE, ("comm-join.sh",))
    for name in SCRIPTS:
        bin_of(home).joinpath(name).unlink(missing_ok=True)
    assert astuple(inspect_scripts(home, "1.2.3"))[::3] == (ScriptsInstallState.MISSING, tuple(sorted(SCRIPTS)))
    Path(home.path, "VERSION").write_text("0123abc\n")
    assert astuple(inspect_scripts(home, "1.2.3"))[::3] == (ScriptsInstallState.FOREIGN, ("../VERSION",))


@pytest.mark.parametrize(
    ("names", "said"),
    [
        (("comm-join.sh", "comm-list.sh", "comm-poll.sh"), "(comm-join.sh, comm-list.sh, comm-poll.sh)"),
        (
            ("comm-join.sh", "comm-list.sh", "comm-poll.sh", "comm-send.sh"),
            "(comm-join.sh, comm-list.sh, comm-poll.sh, ...)",
        ),
    ],
)
def test_refusal_names_three_files_of_another_install_and_says_there_are_more(
    home: CommHome, names: tuple[str, ...], said: str
) -> None:
    another_install(home, *names)
    with pytest.raises(RefusedError) as refused:
        install_scripts(home, "1.2.3")
    assert said in refused.value.message


def test_install_error_names_the_failed_file_only_if_the_disk_does(home: CommHome) -> None:
    class Nameless(Disk):
        def replace(self, draft: str, path: str, data: bytes, mode: int | None = None) -> None:
            del draft, path, data, mode
            raise OSError(errno.EIO, "Input/output error")

    with pytest.raises(UnreadableError, match="installed: Input/output error; run it again"):
        install_scripts(home.replace(disk=Nameless()), "1.2.3")
    bin_of(home).joinpath("comm-join.sh").mkdir()
    with pytest.raises(UnreadableError, match=r"installed: Is a directory \(.*comm-join.*\); run it again"):
        install_scripts(home, "1.2.3", force=True)


@pytest.mark.guard
def test_other_sotd_is_not_run_if_it_is_ours_relative_or_leads_back(tmp_path, monkeypatch):
    runs = []
    monkeypatch.setattr(os, "execve", lambda path, _, environ: runs.append((path, environ)))
    monkeypatch.chdir(tmp_path)
    for folder, text in (("project", ""), ("ours", "import sot_tui"), ("theirs", "")):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "sotd").write_text(f"#!/bin/sh\n{text}")
        (tmp_path / folder / "sotd").chmod(0o700)
    other_sotd.exec_other_sotd_if_present({"PATH": f"project:{tmp_path}/ours:{tmp_path}/theirs"}, ["comm", "x"])
    other_sotd.exec_other_sotd_if_present(runs[0][1], ["comm", "x"])
    assert [path for path, _ in runs] == [f"{tmp_path}/theirs/sotd"]
    monkeypatch.setattr(program, "install_folder", lambda: str(tmp_path))
    monkeypatch.setenv("PATH", "project")
    assert services.find_sotd_executable() == ""
