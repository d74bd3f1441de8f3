"""What git does with a sandboxed task's variables. No sandbox runs here, so the launcher and the hook act alone."""

import json
import os
import shlex
import shutil
import subprocess
import tomllib
from copy import replace

import pytest

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.talk import trusted_program
from sot_tui.engine.terminals import sandboxing
from sot_tui.git.remove_worktree import REFLOG_REFS, remove_worktree_and_branch
from sot_tui.git.repos import find_repository
from tests.planned.stand_ins import commit, git, make_repository
from tests.support import git_3
from tests.terminals.unit.rows.test_row_arguments import row_of, write

pytestmark = pytest.mark.guard

OFFENCES = (
    "stash pop", "stash apply", "stash drop", "stash branch new", "reflog expire --expire=now --all",
    "branch -D idea", "branch -f idea", "branch -m idea other", "branch -fM idea wt/other", "branch -C idea",
    "branch --move other", "branch new", "checkout -B idea", "update-ref refs/heads/main HEAD",
    "update-ref refs/heads/wt/later HEAD", "update-ref -d refs/heads/wt/later", "update-ref -d refs/heads/wt/tax",
    "update-ref -d refs/stash", "update-ref refs/sot-tui/turns/1 HEAD", "update-ref main-worktree/HEAD HEAD",
    "tag -d v1", "tag -f v1", "push . HEAD:idea", "fetch . HEAD:idea", "-C ../../shop update-ref HEAD wt/tax",
    "-C ../../shop stash drop", "-C ../../shop branch -m idea other",
)  # fmt: skip


class Task:
    """A task's worktree, in a project whose user has a branch, a tag and an entry in the stash."""

    def __init__(self, folder):
        folder.mkdir()
        self.shop = make_repository(folder / "shop", {"cart.py": "vat = 19\n", "api/tax.py": "rate = 1\n"})
        self.root = folder / "worktrees/shop-wt-tax"
        git(self.shop, "config", "user.name", "Ann")
        git(self.shop, "config", "user.email", "ann@example.org")
        git(self.shop, "worktree", "add", "-qb", "wt/tax", str(self.root))
        write(self.shop / ".git/worktrees/shop-wt-tax/sot-tui-worktree", "base=main\n")
        for ref in ("refs/heads/idea", "refs/tags/v1", "refs/sot-tui/turns/1"):
            git(self.shop, "update-ref", ref, "HEAD")
        write(self.shop / "cart.py", "the user's\n")
        git(self.shop, "stash")
        self.start()

    def start(self, agent="claude"):
        self.site = sandboxing.find_sandbox_site(replace(row_of(agent), root=str(self.root)))
        sandbox = get_adapter(agent).load_sandbox()
        self.arguments = sandbox.complete((), self.site, os.environ)
        sandboxing.create_writable_folders(self.site)
        sandbox.prepare(self.site, os.environ)
        if agent == "claude":
            self._prelude = f". {shlex.quote(json.loads(self.arguments[-1])['env']['CLAUDE_ENV_FILE'])}"
        else:
            settings = tomllib.loads("\n".join(self.arguments[1::2]))
            variables = settings["shell_environment_policy"]["set"]
            self._prelude = shlex.join(["export", *map("=".join, variables.items())])

    def try_run(self, script):
        argv = ["sh", "-ec", f"{self._prelude}\n{script}"]
        return subprocess.run(argv, cwd=self.root, capture_output=True, text=True, check=False)

    def run(self, script):
        result = self.try_run(script)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def read_shared_state(self):
        return git(self.shop, "for-each-ref"), git(self.shop, "stash", "list")


@pytest.fixture(params=["files", "git 3"])
def task(request, tmp_path, monkeypatch):
    if request.param == "git 3":
        git_3.use_or_skip(monkeypatch)
    # The gate installs its newest git in the temporary folder, where no program is trusted.
    monkeypatch.setattr(trusted_program, "build_trusted_path", lambda environ, _writable: environ["PATH"])
    return Task(tmp_path / "Ann's [a=b]")


@pytest.mark.parametrize("by_full_path", [False, True])
def test_task_can_change_neither_the_users_stash_nor_another_ref(task, by_full_path):
    program = shlex.quote(shutil.which("git")) if by_full_path else "git"
    task.run("git commit -qm Tax --allow-empty")
    git(task.shop, "branch", "wt/later")
    git(task.shop, "pack-refs", "--all")
    before = task.read_shared_state()
    for offence in OFFENCES:
        result = task.try_run(f"{program} {offence}")
        assert task.read_shared_state() == before, offence
        assert git(task.root, "status", "--short", "--branch") == "## wt/tax", offence
        assert result.returncode or offence == "update-ref -d refs/stash", offence


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_task_has_a_stash_of_its_own(task, agent):
    task.start(agent)
    before = task.read_shared_state()
    write(task.shop / ".git/info/exclude", ".env\n")
    assert task.run("git stash list; git rev-parse -q --verify refs/stash || echo none") == "none\n"
    task.run("echo mine >cart.py; echo new >new.py; echo key >.env; cd api; git stash -u")
    assert git(task.root, "status", "--short", "--ignored") == "!! .env"
    assert task.read_shared_state() == before
    assert task.run("git show 'stash@{0}:cart.py'; git show refs/stash:cart.py") == "mine\nmine\n"
    task.start(agent)
    task.run("git -C api -c alias.back='stash pop' back")
    assert task.run("cat cart.py new.py; git stash list") == "mine\nnew\n"
    task.run("git stash clear")
    assert task.read_shared_state() == before


def test_what_a_task_leaves_in_its_stash_is_saved_when_its_worktree_is_removed(task):
    task.run("echo first >cart.py; git stash; echo second >cart.py; git stash")
    task.run("echo dropped >cart.py; git stash; git stash drop")
    shutil.rmtree(task.site.cache)
    repo = find_repository(str(task.shop))
    assert remove_worktree_and_branch(repo, repo.linked[0]) == ""
    saved = git(task.shop, "for-each-ref", "--format=%(refname)", REFLOG_REFS).split()
    assert sorted(git(task.shop, "show", f"{ref}:cart.py") for ref in saved) == ["first", "second"]


@pytest.mark.parametrize("by_full_path", [False, True])
def test_task_commits_merges_and_rebases_with_a_hook_that_stashes(task, by_full_path):
    program = shlex.quote(shutil.which("git")) if by_full_path else "git"
    commit(task.shop, {"first.py": ""})
    hook = 'git stash store -m backup "$(git stash create)"; git stash list >>log; git stash drop -q'
    write(task.root / ".husky/pre-commit", f"#!/bin/sh -e\n{hook}\n").chmod(0o755)
    git(task.shop, "config", "core.hooksPath", ".husky")
    task.run(f"echo mine >cart.py; {program} commit -qam Tax")
    assert (task.root / "log").read_text() == "stash@{0}: backup\n"
    task.run(f"echo draft >api/tax.py; {program} merge --no-edit main; {program} rebase --autostash main")
    assert git(task.shop, "log", "--format=%s", "main..wt/tax") == "Tax"
    assert task.run("cat api/tax.py; git branch --show-current") == "draft\nwt/tax\n"


def test_projects_hooks_can_still_refuse(task):
    for name in ("commit-msg", "reference-transaction"):
        script = '#!/bin/sh\n[ "$1" = preparing ] || ! grep -qi tax "$1" - 2>/dev/null\n'
        hook = write(task.shop / ".git/hooks" / name, script)
        hook.chmod(0o755)
        assert task.try_run("git commit -qm Tax --allow-empty </dev/null").returncode, name
        hook.unlink()


def test_repository_of_a_test_has_plain_git(task):
    identity = "git config user.name T; git config user.email t@example.org"
    task.run(f"git init -q scratch; cd scratch; {identity}; echo 1 >a; git add a; git commit -qm A; echo 2 >a")
    task.run("cd scratch; git stash; git branch -m other; git tag v2; git push -q . HEAD:refs/heads/copy; git gc -q")
    assert git(task.root / "scratch", "show", "stash@{0}:a") == "2"
    assert task.run("git -C scratch show 'stash@{0}:a'") == "2\n"


def test_task_keeps_its_branch_unless_the_user_renames_it(task):
    git(task.root, "checkout", "-q", "idea")
    task.start()
    assert task.try_run("git commit -qm Tax --allow-empty").returncode
    git(task.root, "checkout", "-q", "wt/tax")
    git(task.root, "branch", "-m", "taxes")
    task.start()
    task.run("git commit -qm Tax --allow-empty")


def test_claude_gets_the_shared_files_closed_and_needs_no_placeholder_for_them(task):
    common = task.shop / ".git"
    closed = json.loads(task.arguments[-1])["sandbox"]["filesystem"]["denyWrite"]
    shared = {os.path.relpath(path, common) for path in closed if "shop-wt-tax" not in path}
    assert shared >= {"HEAD", "index", "sot-tui"}
    assert (common / "reftable").exists() or shared >= {"packed-refs", "refs/tags", "refs/sot-tui"}
    git(task.shop, "stash", "clear")
    git(task.shop, "gc", "-q")
    assert all((common / name).exists() for name in shared)


@pytest.mark.parametrize("setting", ["sparse-checkout set docs", "update-index --split-index"])
def test_stash_works_with_other_forms_of_the_index(task, setting):
    git(task.root, *setting.split())
    files = sorted(os.listdir(task.root))
    task.run("echo mine >cart.py; git stash; git diff --quiet HEAD; git stash pop; git submodule status")
    assert git(task.root, "status", "--short") == "M cart.py"
    assert sorted(os.listdir(task.root)) == files
