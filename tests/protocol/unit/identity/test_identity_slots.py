"""The audit of the identity slots: which of them names the project that its key names."""

from pathlib import Path

import pytest

from sot_tui.cli import dispatch
from sot_tui.comm.home import CommHome
from sot_tui.identity import self_files
from sot_tui.identity.self_files import SlugProjectMatchKind

SLOTS = {
    "box__ws-alpha-1.txt": ("alpha", "/w/alpha", SlugProjectMatchKind.AGREES),
    "box__ws-My-Repo-12.txt": ("My Repo", "/w/My Repo", SlugProjectMatchKind.DIFFERS),
    "box__ws-my-repo-12.txt": ("My Repo", "/w/My Repo", SlugProjectMatchKind.AGREES),
    "box__ws-alpha-2-9.txt": ("alpha", "/w/alpha", SlugProjectMatchKind.SUFFIXED),
    "box__ws-work-alpha-3.txt": ("alpha", "/home/work/alpha", SlugProjectMatchKind.BY_PATH),
    "box__ws-beta-4.txt": ("alpha", "/w/alpha", SlugProjectMatchKind.DIFFERS),
    "box__ws-alphabet-5.txt": ("alpha", "/w/alpha", SlugProjectMatchKind.DIFFERS),
    "box__ws-old-6.txt": ("", "", SlugProjectMatchKind.NO_REPO),
    "box__nopane.txt": ("alpha", "/w/alpha", SlugProjectMatchKind.NOT_KEYED),
    "mine.txt": ("alpha", "/w/alpha", SlugProjectMatchKind.NOT_KEYED),
}
"""Files with what they say, and what the audit finds."""


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    comm_home.joinpath("self").mkdir(parents=True)
    for file, (repo, root, _) in SLOTS.items():
        lines = [f"h-{file}", *([f"repo={repo}", f"root={root}"] if repo else [])]
        comm_home.joinpath("self", file).write_text("\n".join(lines) + "\n")
    comm_home.joinpath("self", "box__ws-x-1.txt.tmp.1.1").write_text("a draft is no slot")
    return CommHome(str(comm_home))


def test_audit_compares_the_key_of_a_slot_with_its_repo(home: CommHome) -> None:
    """VRB-06: a slot's key must match its `repo=` line, allowing for a suffix or a path qualifier."""
    found = {slot.handle.removeprefix("h-"): slot.finding for slot in self_files.check_identity_file_projects(home)}
    assert found == {file: finding for file, (_, _, finding) in SLOTS.items()}


def test_audit_reports_slots_that_name_a_different_project_and_exits_1(
    home: CommHome, capfd: pytest.CaptureFixture[str]
) -> None:
    """VRB-06: the audit lists slots that belong to another project and exits with 1."""
    assert dispatch.main(["self-audit"]) == 1
    shown = capfd.readouterr().out.splitlines()
    wrong = [file for file, (_, _, finding) in SLOTS.items() if finding is SlugProjectMatchKind.DIFFERS]
    assert sorted(line.split("@h-")[1].split()[0] for line in shown[:-1]) == sorted(wrong)
    assert all(line.startswith("DIFFERS") for line in shown[:-1])
    for file in wrong:
        Path(home.session_identity_files_folder, file).unlink()
    assert dispatch.main(["self-audit"]) == 0
    assert capfd.readouterr().out.count("\n") == 1


def test_audit_finds_nothing_and_creates_no_folder_if_nobody_has_joined(
    comm_home: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    assert dispatch.main(["self-audit"]) == 0
    assert capfd.readouterr().err == ""
    assert not comm_home.exists()
