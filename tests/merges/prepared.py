"""A repository that is built and planned once, and restored for each test, since starting git is the main cost.

`main` has the files `one` and `two`. The worktrees `a` and `b` each have one commit, which adds a file of that name.
"""

import atexit
import os
import shutil
import subprocess
import tempfile
from functools import cache
from pathlib import Path

import pytest

from sot_tui.comm.home import ensure_comm_home, get_current_comm_home
from sot_tui.git import project, worktrees
from sot_tui.git.branches.ref_storage import has_ref_files
from sot_tui.git.merges import hooks, landing, plan as plans, planning
from sot_tui.git.merges.context import MergeContext, MergeStoppedError
from tests.support.fake_system import JumpingClock

MARKERS = "<<<<<<< HEAD\none\n=======\ntwo\n>>>>>>> main\n"
_ENVIRON = {"GIT_CONFIG_NOSYSTEM": "1", "SHELL": "/bin/sh"} | {
    f"GIT_{role}_{field}": value
    for role in ("AUTHOR", "COMMITTER")
    for field, value in (("NAME", "a"), ("EMAIL", "a@b"), ("DATE", "@1700000000 +0000"))
}


class PreparedRepository:
    def __init__(self, root, planned):
        self.root = root
        self._planned = planned
        self.main = root / "alpha"
        self.a = self.tree("a")
        self.b = self.tree("b")
        self.git_folder = self.main / ".git"
        self.log = root / "log"
        self.home = get_current_comm_home().replace(clock=JumpingClock())
        self.occupants = []
        self.ended = []
        self.printed = []
        self.events = []
        self.context = MergeContext(
            self.home, lambda: self.occupants, self.ended.append, self.printed.append,
            log=lambda *event: self.events.append(event),
        )  # fmt: skip
        self._is_configured = False

    @property
    def base(self):
        """The commit at which `main` starts."""
        return self._planned["a"].onto

    def tree(self, name):
        return self.root / "worktrees" / f"alpha-wt-{name}"

    def git(self, *args, at=None, check=True):
        ran = subprocess.run(["git", *map(str, args)], cwd=at or self.main, capture_output=True, check=False)
        assert not (check and ran.returncode), ran.stderr
        return ran.stdout.decode().rstrip()

    def write(self, at, files):
        """Write files, and delete those whose text is None."""
        for name, text in files.items():
            (at / name).parent.mkdir(parents=True, exist_ok=True)
            if text is None:
                (at / name).unlink()
            else:
                (at / name).write_text(text)

    def commit(self, at, files, message=""):
        """Commit these files and all other changes, and return the commit."""
        self.write(at, files)
        self.git("add", "--all", at=at)
        message = message or f"Write {' '.join(files)}"
        summary = self.git("-c", "core.abbrev=no", "commit", "--no-verify", "-m", message, at=at)
        return summary.partition("]")[0].split()[-1]

    def create_commit(self, tree_of, *parents, message="Other"):
        """Return a commit that is on no branch."""
        return self.git("commit-tree", "-m", message, *(f"-p{parent}" for parent in parents), f"{tree_of}^{{tree}}")

    def tip(self, name="main"):
        return self.git("rev-parse", name)

    def files(self, commit="main"):
        """List the files of a commit, apart from those that every commit has."""
        return sorted(set(self.git("ls-tree", "-r", "--name-only", commit).split()) - {".gitignore", "one", "two"})

    def configure(self, section="sot-tui", **values):
        with (self.git_folder / "config").open("a") as file:
            file.write(f"[{section}]\n" + "".join(f'{key} = "{value}"\n' for key, value in values.items()))
        self._is_configured = True

    def install_hook(self, name, script):
        self.write(self.git_folder, {f"hooks/{name}": f"#!/bin/sh\n{script}\n"})
        (self.git_folder / "hooks" / name).chmod(0o755)

    def lock_branch(self, name):
        """Leave the lock file of a git that was killed while it moved a branch, and return its path."""
        lock = f"refs/heads/{name}.lock" if has_ref_files(self.git_folder) else "reftable/tables.list.lock"
        self.write(self.git_folder, {lock: ""})
        return self.git_folder / lock

    def set_origin(self, name, base="main", start="", **rest):
        origin = worktrees.WorktreeOrigin(base, start or self.base, **rest)
        path = f"worktrees/alpha-wt-{name}/{worktrees.ORIGIN_FILE}"
        self.write(self.git_folder, {path: worktrees.format_worktree_origin(origin)})

    def read_log(self):
        return self.log.read_text().split() if self.log.exists() else []

    def planned(self, name="a", **settings):
        """Return the plan from before the test, with the present settings and hooks."""
        plan = self._planned[name]
        if self._is_configured:
            entries = project.read_git_config(str(self.main))
            plan = plan.replace(config=dict(entries), settings=project.parse_project_settings(entries))
        found = hooks.find_hooks(plan.checkout, plan.common, {}, plan.onto)
        return plan.replace(hooks=found, settings=plan.settings.replace(**settings))

    def head(self, name="a"):
        """Return the commit at which a worktree starts."""
        return self._planned[name].source.head

    def replan(self, name="a", **work_tree):
        """Plan the merge of a worktree's commits only."""
        work_tree = {"head": work_tree.get("head") or self.tip(f"wt/{name}"), **work_tree}
        return planning.plan_merge_of_committed_work(self._planned[name].work_tree.replace(**work_tree), self.occupants)

    def plan(self, folder, *, clean=False, **options):
        return planning.plan_merge(self.home, str(folder), self.occupants, clean=clean, **options)

    def land(self, *tasks, builds=1):
        return landing.land_tasks(self.context, tasks, builds)


def build_task(plan, method="merge", *, clean=False, **options):
    return landing.MergeTask(plan, plans.MergeOptions(method, clean, **options), len(plan.commit_subjects))


def with_commits(plan, **facts):
    return plan.replace(commits=plan.commits.replace(**facts))


def catch_stop(function, *args, **options):
    """Return the result of a step that must stop the merge."""
    with pytest.raises(MergeStoppedError) as stopped:
        function(*args, **options)
    return stopped.value.result


def raising(error):
    def fail(*_, **__):
        raise error

    return fail


@cache
def _build_template(parent):
    """Return the folder, and the plans. They hold absolute paths, so each test gets its copy at the same path."""
    folder = Path(tempfile.mkdtemp(prefix="sot-prepared-", dir=parent))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    repo = PreparedRepository(folder / "live", {})
    repo.main.mkdir(parents=True)
    repo.git("init", "--quiet", "--template=", "--initial-branch=main")
    repo.configure("maintenance", auto="false")
    repo.configure("gc", auto="0")
    base = repo.commit(repo.main, {".gitignore": "*.o\n.env\n", "one": "one\n", "two": "two\n"})
    for name in "ab":
        repo.git("worktree", "add", "--quiet", "-b", f"wt/{name}", repo.tree(name), "main")
        repo.set_origin(name, start=base)
        repo.commit(repo.tree(name), {name: f"{name}\n"})
    planned = {name: repo.plan(repo.tree(name)) for name in "ab"}
    repo.root.rename(folder / "template")
    return folder, planned


@pytest.fixture
def repo(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith("GIT_")]:
        monkeypatch.delenv(name)
    for name, value in _ENVIRON.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    ensure_comm_home(get_current_comm_home())
    folder, planned = _build_template(tmp_path.parent)
    shutil.copytree(folder / "template", folder / "live")
    yield PreparedRepository(folder / "live", planned)
    shutil.rmtree(folder / "live")
