"""A worktree's ignored files, ports, teardown and clean-up, and the cause of a failed check."""

import socket
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.git.working_copy import ports
from tests.merges.project import LONG_AGO

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize("step", ["setup", "check"])
def test_failure_that_the_base_shares_names_the_missing_file_and_blames_nobody(project, step):
    project.save(project.work, {".gitignore": ".env\n__pycache__/\nCLAUDE.local.md\n"})
    project.write(project.work, {"api/.env": "KEY=1", "__pycache__/x.pyc": "", "CLAUDE.local.md": ""})
    project.agent("a")
    project.git("config", "sot-tui.check", "true")
    project.git("config", f"sot-tui.{step}", "cat api/.env")
    said = project.merge("a", code=1)
    assert "also fails on main alone. Ignored files that were not copied for it: api/.env;" in said
    assert "--ask-agent" not in said
    project.git("config", "sot-tui.copy", ".env")
    assert "Merged" in project.merge("a")
    (scratch,) = Path(paths.tui_state_folder(project.box.env)).glob("scratch/*/work")
    assert not list(scratch.rglob(".env"))


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be", "cp1252"])
def test_files_of_an_include_file_saved_on_windows_are_copied(project, encoding):
    (project.work / ".worktreeinclude").write_bytes("*.o\r\n# geändert\r\n!not.o\r\n".encode(encoding))
    project.write(project.work, {"key.o": "", "not.o": ""})
    assert [path.name for path in project.new("a").glob("*.o")] == ["key.o"]


def test_another_port_block_is_assigned_and_kept_if_a_port_is_in_use_or_reserved(tmp_path, monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as server:
        busy = server.getsockname()[1]
        monkeypatch.setattr(ports, "BLOCKS", range(busy - 3, busy, 10))
        with pytest.raises(OSError, match="no 10 ports in a row"):
            ports.reserve_ports(str(tmp_path))
    monkeypatch.setattr(ports, "BLOCKS", range(19000, 19020, 10))
    for name in "abc":
        (tmp_path / name).mkdir()
    first, second, again = (ports.reserve_ports(f"{tmp_path}/{name}") for name in "aba")
    assert first == again != second
    (tmp_path / "a").rmdir()
    assert ports.reserve_ports(f"{tmp_path}/c") == first


def test_teardown_stops_each_server_of_the_set_up_and_the_worktree_is_removed(project, tmp_path):
    project.set_command("setup", f"sleep 100 >/dev/null 2>&1 & echo $! >pid.o; echo up $SOT_PORT >>{tmp_path}/log")
    project.git("config", "sot-tui.check", "kill -0 $(cat pid.o)")
    project.set_command("teardown", f"kill $(cat pid.o); echo down $SOT_PORT >>{tmp_path}/log")
    project.save(project.new("a"), {"a": "a"})
    project.register_agent("a", last_seen=LONG_AGO)
    assert "Removed its worktree and branch" in project.merge("a")
    words = (tmp_path / "log").read_text().split()
    own = words[1]
    scratch = words[3]
    assert own != scratch
    assert words == ["up", own, "up", scratch, "down", scratch, "down", own]


def test_worktree_stays_if_its_teardown_fails(project):
    project.set_command("teardown", "echo still in use; exit 3")
    project.agent("a")
    assert "Its folder stays: its teardown failed (exit 3): still in use" in project.merge("a")
    assert "teardown failed" in project.run("worktree-clean", "--discard", "a", code=1)[0]
    assert project.tree("a").exists()


@pytest.mark.parametrize("ignored", ["__pycache__/\n.venv/\nmade.lock\n", ""])
def test_caches_and_set_up_files_do_not_block_clean_up_but_other_files_do(project, ignored):
    project.save(project.work, {".gitignore": f"data/\ndist/\n{ignored}"})
    project.set_command("setup", "mkdir .venv data dist; touch .venv/pyvenv.cfg data/seed dist/a made.lock")
    tree = project.new("a")
    project.register_agent("a", last_seen=LONG_AGO)
    project.write(tree, dict.fromkeys(("work", "src/__pycache__/a.pyc", ".venv/later", "dist/b", "data/results"), "x"))
    assert project.merge("a", "--commit").endswith("exist only there: data/results")
    assert project.git("ls-files").split() == [".gitignore", "one", "work"]
    (tree / "data/results").unlink()
    project.run("worktree-clean")
    assert not tree.exists()
    saved = project.git("log", "--format=", "--name-only", "--glob=refs/sot-tui/reflog")
    assert saved.split() == ([] if ignored else ["made.lock"])
