"""One tap allows only what is known to be harmless."""

from pathlib import Path

import pytest

from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.notify.phone import harmless_commands, risk
from sot_tui.notify.phone.project_paths import ProjectPathChecker

pytestmark = pytest.mark.guard


REQUEST = PendingAgentRequest("id", "s", "hook", 0.0, "permission", "Run?", ("Allow?",), ("Yes", "No"))


@pytest.fixture
def project(tmp_path):
    (tmp_path / "shop").mkdir()
    for name in ("a.py", "b.py", "c.py"):
        (tmp_path / "shop" / name).touch()
    (tmp_path / "shop/notes").symlink_to(".env")
    return ProjectPathChecker(f"{tmp_path}/shop", {"HOME": f"{tmp_path}/home"})


@pytest.mark.parametrize(
    ("command", "is_harmless"),
    [
        ("cat a*.py && cd src && deploy a.py", True),
        ("echo " + "x" * harmless_commands.MAX_CHARS, False),
        ("echo ../*", False),
        ("cat *.py", False),
        ("cat notes", False),
        ("deploy ../other", False),
        ("cd -", False),
        (";", False),
        ("timeout -k ls", False),
        ("pnpm --filter ../other test", False),
        ("cargo test -- --logfile a.py", False),
        ("cd a; cd b; cd c; cd d", False),
        ("echo 'a\u202eb'", False),
        ("pytest --ignore=/etc", False),
        ("git log --format --output=a.py", False),
    ],
    ids=lambda value: ascii(value)[:24],
)
def test_command_with_an_uncertain_effect_is_not_harmless(project, monkeypatch, command, is_harmless):
    monkeypatch.setattr(harmless_commands, "MAX_MATCHES", 3)
    assert harmless_commands.is_harmless_command(command, project.root, project, ["deploy *"]) == is_harmless


@pytest.mark.parametrize(
    ("fields", "level"),
    [
        ({"action": "edit", "paths": ("a.py",)}, "ONE_TAP"),
        ({"action": "edit", "paths": ("a.py",), "lines": ("x" * (risk.MAX_CHARS + 1),)}, "DESK_ONLY"),
        ({"action": "edit", "paths": ("~/a.py",)}, "DESK_ONLY"),
        ({"action": "edit", "paths": ("a\u200b.py",)}, "CONFIRM"),
        ({"action": "command", "command": "ls", "folder": ""}, "CONFIRM"),
    ],
)
def test_one_tap_is_not_enough_for_a_request_with_an_uncertain_location_or_text(project, monkeypatch, fields, level):
    monkeypatch.chdir(project.root)
    assert risk.assess_risk(REQUEST.replace(folder=project.root).replace(**fields), project).approval.name == level


def test_nothing_is_inside_a_project_whose_root_is_unknown(project, monkeypatch):
    monkeypatch.chdir(project.root)
    assert not ProjectPathChecker("", {}).is_inside_project(f"{project.root}/a.py")
    assert risk.mentions_location_outside_project("cat a.py", "")


def test_file_that_links_to_one_imported_by_the_instructions_is_protected(project):
    Path(project.root, "CLAUDE.md").write_text("@a.py")
    Path(project.root, "link.py").symlink_to("a.py")
    assert [project.is_protected(f"{project.root}/{name}") for name in ("link.py", "b.py")] == [True, False]
