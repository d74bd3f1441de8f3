"""The program's own command: found by its name only where the search path finds this very one."""

import sys
from pathlib import Path

import pytest

from sot_tui.base import program
from sot_tui.base.errors import RefusedError
from sot_tui.base.program import NAME


@pytest.fixture
def own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return this very command, in a folder of its own that no search path names yet."""
    made = command(tmp_path / "own")
    monkeypatch.setattr(sys, "argv", [str(made)])
    return made


def command(folder: Path) -> Path:
    folder.mkdir()
    made = folder / NAME
    made.write_text("#!/bin/sh\n")
    made.chmod(0o755)
    return made


def test_own_command_is_its_name_if_the_search_path_finds_it_and_else_its_path(own: Path, tmp_path: Path) -> None:
    link = tmp_path / "bin"
    link.mkdir()
    (link / NAME).symlink_to(own)
    other = command(tmp_path / "other")
    assert program.get_own_command_name_or_path({"PATH": f"/nowhere:{own.parent}"}) == NAME
    assert program.get_own_command_name_or_path({"PATH": str(link)}) == NAME
    assert program.get_own_command_name_or_path({"PATH": f"{other.parent}:{own.parent}"}) == str(own)
    assert program.get_own_command_name_or_path({"PATH": "/nowhere"}) == str(own)


def test_command_line_gets_the_full_path_if_the_name_is_not_on_the_search_path(own: Path) -> None:
    found = {"PATH": str(own.parent)}
    not_found = {"PATH": "/nowhere"}
    assert program.qualify_program_path_in_command(f"{NAME} list --json", found) == f"{NAME} list --json"
    assert program.qualify_program_path_in_command(f"{NAME} list --json", not_found) == f"{own} list --json"
    assert program.qualify_program_path_in_command(NAME, not_found) == str(own)
    assert (
        program.qualify_program_path_in_command("systemctl --user stop sotd", not_found) == "systemctl --user stop sotd"
    )


def test_path_lookup_matches_the_shell_but_never_uses_the_current_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = command(tmp_path / "first")
    second = command(tmp_path / "second")
    first.chmod(0o644)
    monkeypatch.chdir(second.parent)
    environ = {"PATH": f"{first.parent}::{second.parent}"}
    assert program.find_on_path(NAME, environ) == str(second)
    assert program.find_on_path(NAME, {"PATH": f":{first.parent}"}) == ""
    assert program.find_on_path(f"./{NAME}", environ) == f"./{NAME}"
    assert program.find_on_path(str(second), {"PATH": ""}) == str(second)
    assert program.find_on_path(str(first), environ) == ""
    assert program.find_on_path(str(tmp_path), environ) == ""


def test_link_command_leaves_the_search_path_alone_if_it_has_the_folder(own: Path) -> None:
    linked = f"mkdir -p ~/.local/bin && ln -s {own} ~/.local/bin/"
    assert program.build_add_to_path_command({"HOME": "/h", "PATH": "/bin:/h/.local/bin"}) == linked
    longer = f'{linked} && export PATH="$HOME/.local/bin:$PATH"'
    assert program.build_add_to_path_command({"HOME": "/h", "PATH": "/bin:/h/.local"}) == longer


@pytest.mark.guard
def test_no_settings_point_to_a_program_that_runs_from_a_cache(tmp_path, monkeypatch):
    cache = tmp_path / ".cache"
    cache.mkdir()
    (cache / "sot-tui").symlink_to(installed := tmp_path / "sot-tui")
    environ = {"HOME": str(tmp_path), "PATH": ""}
    monkeypatch.setattr(sys, "argv", [str(cache / "sot-tui")])
    assert program.stable_executable_path(environ) == str(installed)
    (cache / "sot-tui").unlink()
    with pytest.raises(RefusedError, match="cache"):
        program.require_permanent_install(environ)
