"""What the agents are told: each command is one, with the words it takes, and each report marker is read as one."""

import re
from pathlib import Path

import pytest

import sot_tui
from sot_tui.base.errors import UnreadableError
from sot_tui.cli.dispatch import SUBCOMMANDS
from sot_tui.comm.facts import StatusSubcommand
from sot_tui.comm.home import CommHome
from sot_tui.comm.report_line import find_report
from sot_tui.hooks import skills
from sot_tui.hooks.skills import SkillFileState
from sot_tui.setup.scripts import SCRIPTS
from tests.support.state_scene import scene

__all__ = ["scene"]

TEXT = (Path(sot_tui.__file__).parent / "skills" / "sot-comm" / "SKILL.md").read_text(encoding="utf-8")
COMMANDS = re.findall(r"sot-tui ([a-z-]+)((?: +(?:--[a-z]+|'[^']*'|@?[A-Za-z.-]+))*)", TEXT)


def test_skill_explains_how_to_send_poll_declare_and_join() -> None:
    assert {"send", "poll", "status", "join", "list", "worktree-new"} <= {verb for verb, _ in COMMANDS}


@pytest.mark.parametrize(("verb", "words"), COMMANDS)
def test_every_command_and_option_that_the_skill_names_exists(verb: str, words: str) -> None:
    assert verb in SUBCOMMANDS
    usage = SUBCOMMANDS[verb].load().USAGE
    assert all(option in usage for option in re.findall(r"--[a-z]+", words))
    if verb == "status":
        assert words.split(maxsplit=1)[0] in {one.value for one in StatusSubcommand}


def test_every_script_that_the_skill_names_is_installed() -> None:
    assert set(re.findall(r"comm-[a-z-]+\.sh", TEXT)) <= set(SCRIPTS)


def test_report_markers_are_parsed_as_the_skill_describes() -> None:
    shown = [line.strip() for line in TEXT.splitlines() if line.strip().startswith("SITREP")]
    found = [marker.verb for line in shown if (marker := find_report(line)) is not None]
    assert found == [StatusSubcommand.DONE, StatusSubcommand.BLOCKED, StatusSubcommand.WAITING]


def test_skill_opens_with_its_name_and_purpose() -> None:
    assert re.match(r"---\nname: sot-comm\ndescription: [^\n]{40,500}\n---\n", TEXT)


@pytest.fixture
def place(private_folder: Path) -> tuple[CommHome, Path]:
    return CommHome(str(private_folder / "comm")), private_folder / "home/.claude/skills/sot-comm/SKILL.md"


def test_install_adds_the_skill_and_uninstall_removes_it(place: tuple[CommHome, Path]) -> None:
    home, path = place
    assert skills.get_skill_install_path({"HOME": str(path.parents[3])}, "claude", "sot-comm") == str(path)
    assert skills.install_skill(home, str(path), "sot-comm") is SkillFileState.MISSING
    assert path.read_text().startswith(TEXT)
    assert path.stat().st_mode & 0o777 == 0o644
    assert skills.install_skill(home, str(path), "sot-comm") is SkillFileState.OURS
    assert skills.uninstall_skill(home, str(path), "sot-comm") is SkillFileState.OURS
    assert not path.parent.exists()
    assert skills.uninstall_skill(home, str(path), "sot-comm") is SkillFileState.MISSING


def test_older_version_of_our_skill_is_updated(place: tuple[CommHome, Path], monkeypatch: pytest.MonkeyPatch) -> None:
    home, path = place
    with monkeypatch.context() as older:
        older.setattr(skills, "render_skill_file", lambda _name: skills._append_content_hash(b"of an older release\n"))
        skills.install_skill(home, str(path), "sot-comm")
    assert skills.check_skill_file_state(home, str(path), "sot-comm") is SkillFileState.OTHER
    assert skills.install_skill(home, str(path), "sot-comm") is SkillFileState.OTHER
    assert path.read_text().startswith(TEXT)


@pytest.mark.parametrize("what", ["own", "changed", "link", "folder", "empty"])
def test_skill_written_by_the_user_is_neither_overwritten_nor_removed(place: tuple[CommHome, Path], what: str) -> None:
    home, path = place
    path.parent.mkdir(parents=True)
    match what:
        case "own":
            path.write_text("mine")
        case "changed":
            path.write_bytes(skills.render_skill_file("sot-comm").replace(b"poll", b"pull", 1))
        case "link":
            (path.parent / "real.md").write_bytes(skills.render_skill_file("sot-comm"))
            path.symlink_to("real.md")
        case "folder":
            path.mkdir()
        case _:
            path.write_text("")
    before = sorted((one.name, one.is_file() and one.read_bytes()) for one in path.parent.rglob("*"))
    assert skills.install_skill(home, str(path), "sot-comm") is SkillFileState.FOREIGN
    assert skills.uninstall_skill(home, str(path), "sot-comm") is SkillFileState.FOREIGN
    assert sorted((one.name, one.is_file() and one.read_bytes()) for one in path.parent.rglob("*")) == before


def test_file_that_the_user_keeps_beside_the_skill_stays(place: tuple[CommHome, Path]) -> None:
    home, path = place
    skills.install_skill(home, str(path), "sot-comm")
    (path.parent / "notes.md").write_text("mine")
    skills.uninstall_skill(home, str(path), "sot-comm")
    assert [one.name for one in path.parent.iterdir()] == ["notes.md"]


@pytest.mark.guard
def test_unreadable_skill_location_is_not_treated_as_missing(scene):
    (scene.user_home / "loop").symlink_to("loop")
    with pytest.raises(UnreadableError):
        skills.install_skill(scene.home, f"{scene.user_home}/loop/SKILL.md", "sot-comm")


@pytest.mark.guard
def test_error_names_a_skill_that_cannot_be_written(scene):
    with pytest.raises(UnreadableError, match="could not be written"):
        skills.install_skill(scene.home, f"{scene.write('file')}/SKILL.md", "sot-comm")


@pytest.mark.guard
def test_error_names_a_skill_that_cannot_be_removed(scene, monkeypatch):
    def refuse(_path):
        raise PermissionError

    path = f"{scene.user_home}/skills/sot-comm/SKILL.md"
    skills.install_skill(scene.home, path, "sot-comm")
    monkeypatch.setattr(scene.home.disk, "unlink", refuse)
    with pytest.raises(UnreadableError, match="could not be removed"):
        skills.uninstall_skill(scene.home, path, "sot-comm")


def test_every_skill_is_packaged_in_the_wheel() -> None:
    for name in skills.SKILLS:
        assert skills.render_skill_file(name).startswith(f"---\nname: {name}\n".encode())
