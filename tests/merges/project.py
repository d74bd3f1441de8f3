"""A real repository with one worktree for each agent, and ways to kill a merge at a chosen point."""

import fcntl
import os
import shutil

from sot_tui.comm.home import get_current_comm_home
from sot_tui.git import new_worktree
from sot_tui.git.merges import landing
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.merges.plan import MergeOptions
from sot_tui.git.merges.planning import plan_merge
from tests.support.approvals import approve_commands
from tests.support.screens.real_engine import put_entries
from tests.worktrees.e2e.test_worktrees import Repository

LONG_AGO = "2001-01-01T00:00:00Z"
KILL_SCRIPT = """\
read -r count <"$0.count"; echo $((count + 1)) >"$0.count"
if [ "$count" = "$KILL_AT" ] || { [ -n "$KILL_ON" ] && case "$*" in *"$KILL_ON"*) ;; *) false;; esac; }; then
    exec 9<"$0"; flock 9; kill -9 $PPID
fi"""


class Project(Repository):
    def agent(self, name, files=None):
        """Create a worktree with one commit, registered to an agent that has long been offline."""
        assert not new_worktree.create_worktree(str(self.work), name).errors
        self.register_agent(name, last_seen=LONG_AGO)
        self.save(self.tree(name), files or {name: f"{name}\n"})
        return self.tree(name)

    def register_agent(self, name, **facts):
        put_entries(self.box.comm, **{name: {"root": str(self.tree(name)), "state": "idle", **facts}})

    def write(self, at, files):
        for name, text in files.items():
            (at / name).parent.mkdir(parents=True, exist_ok=True)
            (at / name).write_text(text)

    def save(self, at, files):
        self.write(at, files)
        self.git("add", "--force", "--", *files, at=at)
        self.git("commit", "-qm", f"Write {' '.join(files)}", at=at)

    def run(self, *words, **options):
        """Run a command. `merge` runs for a user who has approved the project's commands, unlike with `box.run`."""
        if words[0] == "merge":
            approve_commands(self.work, self.box.env)
        return super().run(*words, **options)

    def merge(self, name, *args, code=0, **environ):
        return " ".join("".join(self.run("merge", f"@{name}", *args, code=code, **environ)).split())

    def tip(self, name):
        return self.git("rev-parse", name).strip()

    def snapshot(self):
        """Return the refs, index and files, which a failed or refused merge must leave unchanged."""
        return self.refs(), self.git("ls-files", "--stage"), files_in(self.work.parent)

    def write_program(self, name, text):
        """Write a shell script, and return a PATH on which it comes first."""
        folder = self.box.comm.parent / "bin"
        self.write(folder, {name: f"#!/bin/sh\n{text}\n"})
        (folder / name).chmod(0o755)
        return f"{folder}:{os.environ['PATH']}"

    def wrap_git(self, text):
        return self.write_program("git", f'{text}\nexec {shutil.which("git")} "$@"')

    def run_and_kill(self, *args, **environ):
        """Run a command, and kill it when it starts the git call that KILL_AT or KILL_ON selects.

        Waits for that git process to finish, and returns the command's exit code.
        """
        approve_commands(self.work, self.box.env)
        env = {**self.box.env, "PATH": self.wrap_git(KILL_SCRIPT), **environ}
        shim = self.box.comm.parent / "bin/git"
        shim.with_suffix(".count").write_text("0\n")
        code = self.box.run(*args, env=env)[0]
        with shim.open() as running:
            fcntl.flock(running, fcntl.LOCK_EX)
        return code

    def install_git_triggers(self):
        """Make git run $AT_FILE when it checks out a file named z*, and $AT_REF just before main moves."""
        hook = "hooks/reference-transaction"
        moves = '#!/bin/sh\nif [ "$1" = prepared ] && grep -q " refs/heads/main$"; then eval "$AT_REF"; fi\n'
        self.write(self.work / ".git", {"info/attributes": "z* filter=wire\n", hook: moves})
        (self.work / ".git" / hook).chmod(0o755)
        self.git(
            "config", "filter.wire.smudge", 'grep -q no-overwrite-ignore /proc/$PPID/cmdline && eval "$AT_FILE"; cat'
        )

    def remove_git_locks(self):
        """Delete stale lock files, as git tells the user to do after a crash."""
        for lock in self.work.glob(".git/**/*.lock"):
            lock.unlink()


def files_in(folder):
    contents = {}
    for parent, folders, names in os.walk(folder):
        folders[:] = set(folders) - {".git"}
        for path in (folder / parent / name for name in names if name != ".git"):
            contents[path] = path.read_bytes()
    return contents


def merge_one(context, plan, options, builds=1):
    return landing.land_tasks(context, [landing.MergeTask(plan, options, len(plan.commit_subjects))], builds)[0]


def rehearse_one(context, plan, options):
    return landing.rehearse_tasks(context, [landing.MergeTask(plan, options, len(plan.commit_subjects))])[0]


def plan_task(project, name, **options):
    shown = plan_merge(get_current_comm_home(), str(project.tree(name)), [])
    return landing.MergeTask(shown, MergeOptions("merge", clean=False, **options), len(shown.commit_subjects))


def land_in_process(*tasks, occupants=()):
    """Return why each task did not land, or None."""
    context = MergeContext(get_current_comm_home(), lambda: occupants, print, lambda _: None)
    return [result.failure for result in landing.land_tasks(context, tasks)]
