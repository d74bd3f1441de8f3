"""`make install`: the commands on the person's search path, and nothing of anybody else's touched."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.isolation import SYSTEM_PATH

pytestmark = pytest.mark.e2e

LINKS = str(Path(__file__).resolve().parents[3] / "tools" / "links.py")


def links(*words: str) -> tuple[int, str, str]:
    ran = subprocess.run([sys.executable, LINKS, *words], capture_output=True, text=True, check=False)
    return ran.returncode, ran.stdout, ran.stderr


def folder() -> Path:
    return Path(os.environ["HOME"], ".local", "bin")


def test_both_commands_are_found_by_name_after_install(tmp_path: Path) -> None:
    code, out, err = links("install")
    assert (code, err) == (0, "")
    assert out.splitlines()[-1].endswith('export PATH="$HOME/.local/bin:$PATH"')
    environ = {**os.environ, "PATH": f"{folder()}:{SYSTEM_PATH}"}
    for name, words in (("sot-tui", ["--version"]), ("sotd", ["--help"])):
        ran = subprocess.run([name, *words], env=environ, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert (ran.returncode, ran.stderr) == (0, "")
        assert name in ran.stdout
    doctor = subprocess.run(["sot-tui", "doctor", "--json"], env=environ, capture_output=True, text=True, check=False)
    assert f'"sot-tui is {folder()}/sot-tui"' in doctor.stdout
    assert '"sot-tui join"' in doctor.stdout  # the name holds: it is this very command
    assert links("install")[0] == 0  # again: they stand


def test_install_links_nothing_and_keeps_another_file_with_the_same_name(tmp_path: Path) -> None:
    (tmp_path / "sotd").write_text("another's")
    code, out, err = links("install", str(tmp_path))
    assert (code, out) == (1, "")
    assert err == f"{tmp_path}/sotd already exists, so nothing was linked; move it away first\n"
    assert [path.name for path in tmp_path.iterdir()] == ["sotd"]
    assert (tmp_path / "sotd").read_text() == "another's"


def test_install_treats_a_dangling_link_as_somebody_elses() -> None:
    folder().mkdir(parents=True)
    (folder() / "sot-tui").symlink_to("/nowhere/sot-tui")
    assert links("install")[0] == 1
    assert (folder() / "sot-tui").readlink() == Path("/nowhere/sot-tui")


def test_uninstall_removes_exactly_our_links(tmp_path: Path) -> None:
    assert links("install", str(tmp_path))[0] == 0
    (tmp_path / "sotd").unlink()
    (tmp_path / "sotd").symlink_to("/opt/another/sotd")
    code, out, err = links("uninstall", str(tmp_path))
    assert (code, out, err) == (
        0,
        f"removed {tmp_path}/sot-tui\n",
        f"{tmp_path}/sotd was not installed from here, so it was kept\n",
    )
    assert [path.name for path in tmp_path.iterdir()] == ["sotd"]
    assert links("uninstall", str(tmp_path / "none")) == (0, "", "")


def test_wrong_arguments_exit_2() -> None:
    assert links("link")[0] == 2
