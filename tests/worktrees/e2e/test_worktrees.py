"""Worktrees in real repositories: placed as NAM-08 requires, and never removed if work could be lost."""

import json
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.git.worktrees import ORIGIN_FILE
from tests.support.approvals import approve_commands
from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.scripted_daemon import ScriptedDaemon
from tests.system.e2e.test_json import documented, keys_of

pytestmark = pytest.mark.e2e

PERSON = {
    "GIT_AUTHOR_NAME": "a", "GIT_AUTHOR_EMAIL": "a@b", "GIT_COMMITTER_NAME": "a", "GIT_COMMITTER_EMAIL": "a@b",
    "GIT_CONFIG_NOSYSTEM": "1",
}  # fmt: skip


class Repository:
    """A box whose alpha is a repository with one commit on main."""

    def __init__(self, box: CliSandbox) -> None:
        self.box = box
        box.env |= PERSON
        self.git("init", "--quiet", "--initial-branch=main")
        self.work.joinpath(".gitignore").write_text("*.o\n")
        self.commit("one")

    @property
    def work(self) -> Path:
        return self.box.work

    def tree(self, name: str) -> Path:
        return self.work.parent / "worktrees" / f"alpha-wt-{name}"

    def git(self, *words: str, at: Path | None = None) -> str:
        ran = subprocess.run(["git", *words], cwd=at or self.work, env=self.box.env, capture_output=True, check=False)
        assert ran.returncode == 0, ran.stderr
        return ran.stdout.decode()

    def set_command(self, name: str, command: str) -> None:
        """Set the project's check, set-up or teardown, and approve it as the user would."""
        self.git("config", f"sot-tui.{name}", command)
        approve_commands(self.work, self.box.env)

    def commit(self, name: str, at: Path | None = None) -> None:
        (at or self.work).joinpath(name).write_text(f"{name}\n")
        self.git("add", "--all", at=at)
        self.git("commit", "--quiet", "-m", name, at=at)

    def run(self, *words: str, at: Path | None = None, code: int = 0, **environ: str) -> tuple[str, str]:
        where = at or self.work
        env = {**self.box.env, "PWD": str(where), **environ}
        got, out, err = self.box.run(*words, cwd=where, env=env)
        assert got == code, (got, out, err)
        return out.decode(), err.decode()

    def new(self, name: str) -> Path:
        self.run("worktree-new", name)
        return self.tree(name)

    def worked(self, name: str) -> Path:
        """Make a worktree, commit in it, and merge that into main."""
        tree = self.new(name)
        self.commit(f"of-{name}", tree)
        self.git("merge", "--quiet", "--no-edit", f"wt/{name}")
        return tree

    def status(self, code: int = 0) -> dict[str, dict[str, Any]]:
        found = json.loads(self.run("worktree-status", "--json", code=code)[0])
        assert keys_of(found) <= documented()
        return {each["shortname"] or each["path"]: each for each in found["worktrees"]}

    def refs(self) -> str:
        return self.git("for-each-ref") + self.git("worktree", "list", "--porcelain")


@pytest.fixture
def repo(joined: CliSandbox) -> Repository:
    return Repository(joined)


# -- new --------------------------------------------------------------------------------------------------------------


def test_new_worktree_is_beside_the_repository_on_its_branch_and_names_its_session(
    repo: Repository,
) -> None:
    """NAM-08: the worktree goes in `worktrees/` beside the repository, and its branch name starts with `wt/`."""
    out, err = repo.run("worktree-new", "rotation")
    tree = repo.tree("rotation")
    assert out == (
        f"made {tree} on wt/rotation, from main\n"
        "  its session is @alpha-wt-rotation-box: start an agent there, and it joins by itself\n"
    )
    assert err == ""
    assert repo.git("branch", "--show-current", at=tree) == "wt/rotation\n"
    assert (tree / "one").read_text() == "one\n"
    joined, _ = repo.run("join", at=tree, SOT_COMM_SELF_FILE=str(repo.box.comm / "self" / "other.txt"))
    assert "alpha-wt-rotation-box" in joined


def test_new_worktree_from_inside_another_is_beside_the_first_and_starts_from_main(
    repo: Repository,
) -> None:
    first = repo.new("a")
    repo.commit("more", first)
    assert "from main" in repo.run("worktree-new", "b", at=first)[0]
    assert not (repo.tree("b") / "more").exists()
    assert "from wt/a" in repo.run("worktree-new", "c", "--base=wt/a")[0]
    assert (repo.tree("c") / "more").exists()


def test_new_asks_the_machines_daemon_for_a_row_in_the_worktree(repo: Repository) -> None:
    def made(said: Any) -> object:
        peer.answers["workspace.list"] = {"workspaces": [{**said, **named, "phase": "ready"}]}
        return {**named, "label": said["label"], "project_root": said["project_root"]}

    named = {"workspace_id": "ws-w-1", "slug": "w"}
    version = {"daemon": {"app_version": "0.6.6", "protocol": 3, "host": "box"}, "clients": [], "disconnected": []}
    answers = {"version.query": version, "workspace.list": {"workspaces": []}, "workspace.create": made}
    answers["tui.do"] = {"ok": True, "outcome": {"good": True}}
    with ScriptedDaemon(repo.box.comm.parent / "d.sock", answers) as peer:
        repo.box.env["SOT_SOCKET"] = str(peer.path)
        out, _ = repo.run("worktree-new", "x", "--agent", "codex", "--task", "turn")
        assert out.startswith(f"made {repo.tree('x')} on wt/x, from main\nSpawned @alpha-wt-x-box (terminal ws-w-1, ")
        asked = [said for op, said in peer.requests if op == "workspace.create"]
        assert [(said["project_root"], said["label"], said["agent"]) for said in asked] == [
            (str(repo.tree("x")), "alpha-wt-x", "codex")
        ]
        assert "start an agent there" in repo.run("worktree-new", "y", "--no-row")[0]
        peer.answers["workspace.create"] = {"error": "no room", "code": "spawn_failed"}
        _, err = repo.run("worktree-new", "z", code=1)
    assert err.endswith(f"  to start its agent: sot-tui spawn {repo.tree('z')}\n")
    assert repo.tree("z").is_dir()


@pytest.mark.parametrize(
    "words", [(), ("a", "b"), ("a/b",), ("a", "--what"), ("--base", "main"), ("a", "--agent", "vim")]
)
def test_new_with_invalid_arguments_names_valid_ones_and_creates_nothing(
    repo: Repository, words: tuple[str, ...]
) -> None:
    before = repo.refs()
    assert "Usage:" in repo.run("worktree-new", *words, code=2)[1]
    assert repo.refs() == before


def test_new_is_refused_and_creates_nothing_if_the_branch_folder_or_base_conflicts(repo: Repository) -> None:
    repo.git("branch", "wt/b")
    repo.tree("f").mkdir(parents=True)
    before = repo.refs()
    assert "there is a branch wt/b already" in repo.run("worktree-new", "b", code=1)[1]
    assert "is there already; nothing was made" in repo.run("worktree-new", "f", code=1)[1]
    assert "there is no branch no-such to start from" in repo.run("worktree-new", "n", "--base", "no-such", code=1)[1]
    assert "there is no branch -x to start from" in repo.run("worktree-new", "n", "--base=-x", code=1)[1]
    assert repo.refs() == before
    outside = repo.box.comm.parent / "plain"
    outside.mkdir()
    assert "there is no repository to look at here" in repo.run("worktree-new", "n", at=outside, code=1)[1]


@pytest.mark.parametrize("words", [("worktree-new", "n"), ("worktree-clean", "gone"), ("worktree-sync", "--merge")])
def test_worktree_verb_refuses_a_process_that_may_have_no_identity_before_any_git_write(
    repo: Repository, words: tuple[str, ...]
) -> None:
    """SUB-12: a caller that fails the ancestry check is stopped before git changes anything."""
    repo.worked("gone")
    before = repo.refs()
    _, err = repo.run(*words, code=1, SOT_WORKSPACE_ID="ws-1")  # names a row, and no capsule is above it
    assert "has no comm identity" in err
    assert repo.refs() == before
    assert not repo.tree("n").exists()


def test_new_uses_this_folders_repository_despite_the_variables_of_a_git_hook(
    repo: Repository,
) -> None:
    other = repo.box.comm.parent / "other"
    repo.git("init", "--quiet", str(other))
    repo.run("worktree-new", "x", GIT_DIR=str(other / ".git"), GIT_WORK_TREE=str(other))
    assert repo.tree("x").is_dir()


# -- clean ------------------------------------------------------------------------------------------------------------


def test_clean_removes_the_folder_and_branch_if_the_work_is_in_its_base(repo: Repository) -> None:
    tree = repo.worked("done")
    out, _ = repo.run("worktree-clean", "--dry-run")
    assert out == f"would remove {tree} and wt/done\n"
    assert tree.exists()
    out, _ = repo.run("worktree-clean")
    assert out == f"removed {tree} and wt/done\n"
    assert not tree.exists()
    assert repo.git("branch", "--list", "wt/*") == ""
    assert (repo.work / "of-done").exists()


def test_clean_keeps_a_worktree_whole_if_anything_could_be_lost(repo: Repository) -> None:
    def read_all_worktrees() -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in repo.tree("changed").parent.rglob("*") if path.is_file()}

    def kept(name: str, why: str) -> None:
        out, _ = repo.run("worktree-clean", name, code=1)
        assert why in out, out
        assert read_all_worktrees() == before

    (repo.worked("changed") / "one").write_text("mine\n")
    (repo.worked("untracked") / "notes").write_text("mine\n")
    (repo.worked("ignored") / "a.o").write_text("mine\n")
    repo.commit("mine", repo.worked("ahead"))
    repo.git("checkout", "--quiet", "--detach", at=repo.worked("detached"))
    repo.git("worktree", "lock", str(repo.worked("locked")))
    hidden = repo.worked("hidden")
    repo.git("update-index", "--assume-unchanged", "one", at=hidden)
    (hidden / "one").write_text("mine\n")
    repo.git("worktree", "add", "--quiet", "-b", "wt/theirs", str(repo.tree("theirs")))
    before = read_all_worktrees()
    kept("changed", "1 file is not committed")
    kept("untracked", "1 file is not committed")
    kept("ignored", "1 ignored path would be deleted")
    kept("ahead", "1 commit is not in main")
    kept("locked", "git has it locked")
    kept("hidden", "git was told not to look at 1 of its files")
    kept("theirs", "it was not made by worktree-new")
    assert "it is not on the branch it was made with" in repo.run("worktree-clean")[0]
    assert read_all_worktrees() == before
    repo.run("worktree-clean", "--ignored", "ignored")
    assert not repo.tree("ignored").exists()


def test_clean_removes_neither_of_two_worktrees_merged_into_each_other(repo: Repository) -> None:
    """Each was the other's base and had all of it, so both went, and with them the only branches of their commits."""
    repo.new("b")
    repo.run("worktree-new", "a", "--base", "wt/b", "--no-row")
    repo.git("worktree", "remove", str(repo.tree("b")))
    repo.git("branch", "--quiet", "-D", "wt/b")
    repo.commit("X", repo.tree("a"))
    repo.run("worktree-new", "b", "--base", "wt/a", "--no-row")
    repo.commit("Y", repo.tree("b"))
    repo.run("worktree-sync", "--merge", at=repo.tree("a"))
    out, _ = repo.run("worktree-clean")
    assert f"kept {repo.tree('a')}: {repo.tree('b')} is based on it" in out
    assert f"kept {repo.tree('b')}: {repo.tree('a')} is based on it" in out


def test_clean_removes_a_worktree_and_its_base_worktree_once_that_has_landed(repo: Repository) -> None:
    low = repo.new("low")
    repo.commit("X", low)
    repo.run("worktree-new", "up", "--base", "wt/low", "--no-row")
    repo.commit("Y", repo.tree("up"))
    repo.git("merge", "--quiet", "wt/up", at=low)
    assert "2 commits are not in main" in repo.run("worktree-clean", "low", code=1)[0]
    repo.git("merge", "--quiet", "wt/low")
    out, _ = repo.run("worktree-clean")
    assert sorted(out.splitlines()) == [f"removed {low} and wt/low", f"removed {repo.tree('up')} and wt/up"]


def test_clean_keeps_a_worktree_that_a_process_is_using(repo: Repository) -> None:
    tree = repo.worked("x")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=tree) as shell:
        assert f"process {shell.pid} works in it" in repo.run("worktree-clean", "x", code=1)[0]
        shell.kill()
    repo.run("worktree-clean", "x")
    assert not tree.exists()


def test_clean_keeps_a_worktree_with_a_live_session_until_that_is_stale(repo: Repository) -> None:
    tree = repo.worked("x")
    repo.run("join", at=tree, SOT_COMM_SELF_FILE=str(repo.box.comm / "self" / "other.txt"))
    assert "@alpha-wt-x-box is running there" in repo.run("worktree-clean", "x", code=1)[0]
    book = repo.box.read_registry()
    book["agents"]["alpha-wt-x-box"]["last_seen"] = format_timestamp(time.time() - 3600)
    repo.box.comm.joinpath("registry.json").write_text(json.dumps(book), encoding="utf-8")
    assert "sot-tui leave --name alpha-wt-x-box" in repo.run("worktree-clean", "x")[0]
    assert not tree.exists()


def test_clean_removes_nothing_if_the_registry_is_unreadable(repo: Repository) -> None:
    tree = repo.worked("x")
    repo.box.comm.joinpath("registry.json").write_text("{")
    _, err = repo.run("worktree-clean", "x", code=1)
    assert "FAILED: the registry could not be read; nothing was removed\n" in err
    assert tree.exists()


def test_clean_keeps_a_worktree_if_run_inside_it_or_with_an_unknown_name(repo: Repository) -> None:
    tree = repo.worked("x")
    assert "this command is running in it" in repo.run("worktree-clean", "x", at=tree, code=1)[0]
    assert "there is no worktree nope" in repo.run("worktree-clean", "nope", code=1)[1]
    assert tree.exists()
    repo.new("fresh")
    assert "it has no work yet" in repo.run("worktree-clean", at=tree)[0]
    repo.run("worktree-clean", "fresh")
    assert not repo.tree("fresh").exists()


# -- status -----------------------------------------------------------------------------------------------------------


def test_status_says_what_each_worktree_has_that_its_base_lacks(repo: Repository) -> None:
    assert repo.run("worktree-status")[0] == f"{repo.work} has no other worktrees\n"
    tree = repo.new("x")
    repo.commit("mine", tree)
    repo.commit("theirs")
    (tree / "one").write_text("changed\n")
    (tree / "notes").write_text("n\n")
    out, _ = repo.run("worktree-status")
    assert out == f"{tree}  wt/x\n    1 changed, 1 untracked, 1 ahead of main, 1 behind\n"
    found = repo.status()["x"]
    assert (found["changed"], found["untracked"], found["ahead"], found["behind"], found["merged"]) == (
        1,
        1,
        1,
        1,
        False,
    )
    assert (found["made_here"], found["base"], found["branch"], found["live"]) == (True, "main", "wt/x", [])
    assert found["stays"] == "2 files are not committed"


def test_status_reports_an_unknown_in_its_output_and_its_exit_code(repo: Repository) -> None:
    tree = repo.new("x")
    repo.box.comm.joinpath("registry.json").write_text("{")
    assert repo.status(code=1)["x"]["fault"] == "the registry could not be read"
    Path(repo.git("rev-parse", "--absolute-git-dir", at=tree).strip(), ORIGIN_FILE).write_text("torn")
    assert repo.status(code=1)["x"]["made_here"] is False


# -- sync -------------------------------------------------------------------------------------------------------------


def test_sync_reminds_the_live_session_of_an_outdated_worktree_once(repo: Repository) -> None:
    tree = repo.new("x")
    repo.run("join", at=tree, SOT_COMM_SELF_FILE=str(repo.box.comm / "self" / "other.txt"))
    assert repo.run("worktree-sync")[0] == "Reminded 0 session(s).\n"
    repo.commit("two")
    assert repo.run("worktree-sync")[0] == "  filed -> @alpha-wt-x-box\nReminded 1 session(s).\n"
    line = json.loads(repo.box.comm.joinpath("inbox", "alpha-wt-x-box.jsonl").read_text())
    assert line["from"] == "alpha-box"
    assert line["msg"].startswith("main moved on: wt/x is 1 commit(s) behind it.")


def test_sync_reminds_nobody_if_the_registry_is_unreadable(repo: Repository) -> None:
    """WRI-19: if the registry is unreadable, the sync fails with `nobody was reminded`."""
    repo.box.comm.joinpath("registry.json").write_text("{")
    _, err = repo.run("worktree-sync", code=1)
    assert err.endswith("FAILED: the registry could not be read; nobody was reminded\n")


def test_sync_does_not_overwrite_an_ignored_file_with_one_from_the_base(
    repo: Repository,
) -> None:
    tree = repo.new("x")
    (tree / "secret.o").write_text("mine\n")
    (repo.work / "secret.o").write_text("base\n")
    repo.git("add", "--force", "secret.o")
    repo.git("commit", "--quiet", "-m", "it is shared now")
    _, err = repo.run("worktree-sync", "--merge", at=tree, code=1)
    assert "main would overwrite secret.o (not committed); nothing was merged" in err
    assert (tree / "secret.o").read_text() == "mine\n"


def test_sync_keeps_an_ignored_file_where_a_folder_has_to_go(repo: Repository) -> None:
    tree = repo.new("x")
    (tree / "out.o").write_text("mine\n")
    (repo.work / "out.o").mkdir()
    (repo.work / "out.o" / "a").write_text("base\n")
    repo.git("add", "--force", "out.o/a")
    repo.git("commit", "--quiet", "-m", "a folder")
    assert "main would overwrite out.o" in repo.run("worktree-sync", "--merge", at=tree, code=1)[1]
    assert (tree / "out.o").read_text() == "mine\n"


def test_sync_still_merges_if_a_file_was_untracked_here(repo: Repository) -> None:
    repo.commit("conf.ini")
    tree = repo.new("x")
    (tree / ".gitignore").write_text("conf.ini\n")
    repo.git("rm", "--quiet", "--cached", "conf.ini", at=tree)
    repo.git("commit", "--quiet", "-am", "it is mine now", at=tree)
    repo.commit("two")
    assert "merged main into wt/x" in repo.run("worktree-sync", "--merge", at=tree)[0]
    assert (tree / "conf.ini").exists()


def test_sync_merges_only_a_clean_worktree_and_aborts_on_a_conflict(repo: Repository) -> None:
    tree = repo.new("x")
    repo.commit("two")
    assert "this is not a worktree" in repo.run("worktree-sync", "--merge", code=1)[1]
    (tree / "one").write_text("mine\n")
    assert "uncommitted changes" in repo.run("worktree-sync", "--merge", at=tree, code=1)[1]
    assert not (tree / "two").exists()
    repo.git("checkout", "--quiet", "one", at=tree)
    assert repo.run("worktree-sync", "--merge", at=tree)[0] == "merged main into wt/x: 1 commit(s)\n"
    assert (tree / "two").exists()
    assert "is up to date with main" in repo.run("worktree-sync", "--merge", at=tree)[0]
    for at, text in ((tree, "mine"), (repo.work, "theirs")):
        (at / "one").write_text(text)
        repo.git("commit", "--quiet", "-am", text, at=at)
    head = repo.git("rev-parse", "HEAD", at=tree)
    _, err = repo.run("worktree-sync", "--merge", at=tree, code=1)
    assert "main conflicts with wt/x, so the merge was undone; merge it by hand" in err
    assert repo.git("rev-parse", "HEAD", at=tree) == head
    assert repo.git("status", "--porcelain", at=tree) == ""
    assert (tree / "one").read_text() == "mine"


@pytest.mark.parametrize(
    ("age", "last_seen", "note"), [(0, None, " (starting)"), (0, 0, ""), (3600, None, " (offline)")]
)
def test_status_does_not_call_an_agent_that_has_just_started_offline(
    repo: Repository, age: int, last_seen: int | None, note: str
) -> None:
    tree = repo.new("x")
    now = time.time()
    entry = {"root": str(tree), "status": "spawning", "joined": format_timestamp(now - age)}
    entry["last_seen"] = "" if last_seen is None else format_timestamp(now)
    repo.box.comm.mkdir(exist_ok=True)
    (repo.box.comm / "registry.json").write_text(json.dumps({"protocol_version": 1, "agents": {"new-box": entry}}))
    assert repo.run("worktree-status")[0].splitlines()[0] == f"{tree}  wt/x  agent @new-box{note}"
