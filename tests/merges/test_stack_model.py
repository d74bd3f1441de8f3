"""Tasks commit, amend, revert, drop, stack, catch up and land in random order, and main gets exactly what is theirs.

In the model a task owns its files, and its lines in one shared file. Landing it puts those on main as they are now,
and changes nothing else there.

The user commits on main too, and amends, rebases or resets it: at any step, after a plan, or at any stage of a landing.
No line that they took out returns, and no commit is in main twice.
"""

import random
import subprocess
from collections import Counter
from dataclasses import dataclass, field

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.git import checkout, new_worktree
from sot_tui.git.branches import stacked
from sot_tui.git.merges import landing, order, plan as plans, planning, uncommitted
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeStage

STEPS = {"commit": 6, "leave": 2, "amend": 2, "revert": 3, "drop": 2, "stack": 3, "catch_up": 3, "land": 6}
REWRITES = ("amend_main", "rebase_main", "reset_main")
USER_STEPS = {"commit_on_main": 5, **dict.fromkeys(REWRITES, 2)}


@dataclass
class Task:
    name: str
    parent: Task | None
    own: dict = field(default_factory=dict)
    """Its files, and its lines of the shared file under the key `shared`."""
    before: list = field(default_factory=list)
    """What it owned before each of its newest commits, back to its last merge."""
    unlanded: int = 0
    is_dirty: bool = False


@dataclass
class MainState:
    """A commit on the first-parent line of main, and what main held there."""

    commit: str
    on_main: dict
    notes: dict


class World:
    def __init__(self, project, seed):
        self.project = project
        self.dice = random.Random(seed)
        self.count = 0
        self.tasks = []
        self.on_main = {}
        self.log = []
        self.context = MergeContext(get_current_comm_home(), list, self.count_down, len)
        self.notes = {}
        """The user's own files on main."""
        self.states = []
        self.countdown = None
        """How many more stages of a landing begin before the user rewrites main."""
        project.save(project.work, {"shared": "top\n"})
        self.remember_main()
        self.commit_on_main(None)

    def git(self, task, *args):
        return self.project.git(*args, at=self.project.tree(task.name))

    def run(self, step):
        self.count += 1
        task = self.dice.choice(self.tasks) if self.tasks else None
        self.log.append(f"{step} {task and task.name}")
        getattr(self, step if task else "stack")(task)

    def stack(self, parent):
        parent = parent if self.dice.random() < 0.7 else None
        if len(self.tasks) < 4:
            name = f"t{self.count}"
            snapshot = ""
            if parent and parent.is_dirty:
                top = str(self.project.tree(parent.name))
                tree = uncommitted.write_tree(top, uncommitted.read_uncommitted_files(top).names)
                snapshot = stacked.create_snapshot(top, self.project.tip(f"wt/{parent.name}"), tree)
            base = f"wt/{parent.name}" if parent else "main"
            new_worktree.create_worktree(str(self.project.work), name, base, stack_on=snapshot)
            self.tasks.append(Task(name, parent))
            self.log.append(f"  {name} on {base}")

    def edit(self, task):
        tree = self.project.tree(task.name)
        value = f"{task.name} {self.count}\n"
        name = self.dice.choice([f"{task.name}-a", f"{task.name}-{self.count}", "shared"])
        if name == "shared":
            task.own = task.own | {name: task.own.get(name, "") + value}
            value = (tree / name).read_text() + value
        else:
            task.own = task.own | {name: value}
        (tree / name).write_text(value)
        self.log.append(f"  {name}")

    def leave(self, task):
        if not task.is_dirty:
            task.before.append(task.own)
        self.edit(task)
        task.is_dirty = True

    def commit(self, task, *options):
        self.leave(task)
        self.save(task, *options)

    def save(self, task, *options):
        if task.is_dirty:
            self.git(task, "add", "-A")
            self.git(task, "commit", "-qm", f"Step {len(self.log)} of {task.name}", "--allow-empty", *options)
            task.is_dirty = False
            task.unlanded = task.unlanded + 1

    def amend(self, task):
        if task.unlanded and not task.is_dirty:
            self.commit(task, "--amend")
            task.before.pop()
            task.unlanded -= 1

    def drop(self, task):
        if task.unlanded and not task.is_dirty:
            self.git(task, "reset", "-q", "--hard", "HEAD~")
            task.own = task.before.pop()
            task.unlanded = task.unlanded - 1

    def revert(self, task):
        if task.before and not task.is_dirty and task.before[-1] != task.own:
            self.git(task, "revert", "--no-edit", "HEAD")
            task.before.append(task.own)
            task.own = task.before[-2]
            task.unlanded = task.unlanded + 1

    def catch_up(self, task, base=""):
        """Merge the base as an agent would: its own files stay as they are, and other conflicts go to the base."""
        self.save(task)
        tree = self.project.tree(task.name)
        head = self.project.tip(f"wt/{task.name}")
        base = base or checkout.find_checkout(str(tree)).base
        subprocess.run(["git", "merge", "--no-commit", "--no-ff", base], cwd=tree, capture_output=True, check=False)
        if not (self.project.work / f".git/worktrees/{tree.name}/MERGE_HEAD").exists():
            return
        conflicts = self.git(task, "diff", "--name-only", "--diff-filter=U").split()
        theirs = self.git(task, "ls-tree", "--name-only", base).split()
        for name in {*conflicts, *(path.name for path in tree.glob(f"{task.name}-*"))}:
            (tree / name).unlink(missing_ok=True)
            if name in theirs and not name.startswith(f"{task.name}-"):
                (tree / name).write_text(self.git(task, "show", f"{base}:{name}"))
        others = [line for line in (tree / "shared").read_text().splitlines(True) if line.split()[0] != task.name]
        self.project.write(tree, task.own | {"shared": "".join(others) + task.own.get("shared", "")})
        self.git(task, "add", "-A")
        self.git(task, "commit", "-qm", f"Merge {base}")
        assert head != self.project.tip(f"wt/{task.name}")
        task.before = []
        task.unlanded = 0

    # -- the user, with git --------------------------------------------------------------------------------------------

    def remember_main(self):
        commit = self.project.tip("main")
        if not self.states or self.states[-1].commit != commit:
            self.states.append(MainState(commit, dict(self.on_main), dict(self.notes)))

    def write_notes(self, *options):
        self.project.write(self.project.work, self.notes)
        self.project.git("add", "-A")
        self.project.git("commit", "-q", "--allow-empty", *options)

    def commit_on_main(self, _):
        name = self.dice.choice(["notes", f"notes-{len(self.log)}"])
        self.notes[name] = self.notes.get(name, "") + f"note {len(self.log)}\n"
        self.write_notes("-m", f"Mine {len(self.log)}")
        self.remember_main()

    def amend_main(self, _):
        """Take the user's newest line or file out, whatever the last commit is."""
        if len(self.states) < 2 or not self.notes:
            return
        name, text = self.notes.popitem()
        if len(text.splitlines()) > 1:
            self.notes[name] = "".join(text.splitlines(True)[:-1])
        (self.project.work / name).unlink()
        self.write_notes("--amend", "--no-edit")
        self.states.pop()
        self.remember_main()

    def rebase_main(self, _):
        """Put a colleague's commit below the last ones, as `git pull --rebase` does."""
        git = self.project.git
        old = self.project.tip("main")
        kept = self.dice.randrange(len(self.states))
        name = f"notes-{len(self.log)}-pulled"
        git("switch", "-q", "--detach", self.states[kept].commit)
        self.project.save(self.project.work, {name: "pulled\n"})
        pulled = self.project.tip("HEAD")
        command = ["git", "rebase", "-q", pulled, "main"]
        if subprocess.run(command, cwd=self.project.work, capture_output=True, check=False).returncode:
            git("rebase", "--abort")
        elif git("diff", "--name-only", old, "main").split() != [name]:  # it has lost what a merge commit did
            git("reset", "-q", "--hard", old)
        else:
            self.notes[name] = "pulled\n"
            del self.states[kept + 1 :]
            self.remember_main()
        git("switch", "-q", "main")

    def reset_main(self, _):
        """Throw away the last commits of the user's, or the last landings."""
        del self.states[max(1, len(self.states) - self.dice.randint(1, 2)) :]
        state = self.states[-1]
        self.project.git("reset", "-q", "--hard", state.commit)
        self.on_main = dict(state.on_main)
        self.notes = dict(state.notes)

    def count_down(self, stage):
        if self.countdown == 0 and stage is not MergeStage.CLEANUP:
            rewrite = self.dice.choice(REWRITES)
            self.log.append(f"  {rewrite} at {stage}")
            getattr(self, rewrite)(None)
        self.countdown = self.countdown - 1 if self.countdown else None

    # -- landing -------------------------------------------------------------------------------------------------------

    def land(self, task):
        """Land a task together with those below it. After a conflict, its agent catches up and it lands next time."""
        batch = [task]
        method = self.dice.choice([plans.MERGE, plans.SQUASH, plans.REBASE])
        while batch[0].parent:
            batch.insert(0, batch[0].parent)
        self.log.append(f"  by {method}")
        if self.dice.random() < 0.4:
            self.countdown = self.dice.randrange(4)
            self.log.append(f"  {[result.message for result in self.try_landing(batch, method)]}")
            self.countdown = None
            self.assert_main_matches_model()
        for attempt in range(2 * len(batch) + 1):
            results = self.try_landing(batch, method)
            self.assert_main_matches_model()
            failed = next((pair for pair in zip(batch, results, strict=True) if not pair[1].ok), None)
            if failed is None:
                break
            self.log.append(f"  {failed[0].name}: {failed[1].message}")
            is_expected = any(words in failed[1].message for words in ("Merge or squash", "Between its own commits"))
            assert is_expected or failed[1].failure is MergeFailureReason.CONFLICT
            assert attempt < 2 * len(batch)
            self.resolve(*failed)
            method = plans.MERGE if method == plans.REBASE else method
        has_worked = bool(self.on_main.get(batch[0].name))  # an empty parent stays the base of its followers
        if self.dice.random() < 0.3 and has_worked and not batch[0].is_dirty:
            self.remove(batch[0])

    def resolve(self, task, result):
        if "was dropped since" not in result.fix_prompt:
            self.catch_up(task, "main")
            return
        tree = self.project.tree(task.name)
        self.git(task, "reset", "-q", "--hard", "main")
        for path in tree.glob(f"{task.name}-*"):
            path.unlink()
        others = [line for line in (tree / "shared").read_text().splitlines(True) if line.split()[0] != task.name]
        self.project.write(tree, task.own | {"shared": "".join(others) + task.own.get("shared", "")})
        task.is_dirty = True
        self.save(task)
        task.before = []
        task.unlanded = 0

    def try_landing(self, batch, method):
        home = self.context.home
        trees = [str(self.project.tree(task.name)) for task in batch]
        ordered = order.order_plans([planning.plan_merge(home, tree, [], clean=False) for tree in trees])
        # A parent without work is still its follower's base.
        merges = []
        for plan in ordered.values():
            options = plans.MergeOptions(
                method, clean=False, commit_message=f"Rest {len(self.log)} of {plan.source.branch}"
            )
            merges.append(landing.MergeTask(plan.replace(target="main"), options, 99))
        self.count_down("the plan")
        builds = self.dice.randint(1, 2)
        results = dict(zip(ordered, landing.land_tasks(self.context, merges, builds), strict=True))
        for position, task in enumerate(batch):
            if task.is_dirty and not self.git(task, "status", "--porcelain"):
                task.is_dirty = False
                task.unlanded = task.unlanded + 1
            if results[position].ok:
                self.on_main[task.name] = task.own
                task.unlanded = 0
        self.remember_main()
        return [results[position] for position in range(len(batch))]

    def remove(self, task):
        self.project.run("worktree-clean", task.name)
        self.tasks.remove(task)
        for other in self.tasks:
            other.parent = None if other.parent is task else other.parent

    def assert_main_matches_model(self):
        files = {path.name: path.read_text() for path in self.project.work.glob("t*")}
        lines = sorted((self.project.work / "shared").read_text().splitlines())
        owned = {name: text for own in self.on_main.values() for name, text in own.items() if name != "shared"}
        shared = sorted(
            ["top", *(line for own in self.on_main.values() for line in own.get("shared", "").splitlines())]
        )
        assert (files, lines) == (owned, shared)
        assert {path.name: path.read_text() for path in self.project.work.glob("notes*")} == self.notes
        # A squash or a merge commit is named after one of its commits, and a revert may be made twice.
        log = ("log", "--format=%s", "--no-merges", "--invert-grep", "--grep=^Squashed-from", "--grep=^Revert", "main")
        assert [subject for subject, count in Counter(self.project.git(*log).splitlines()).items() if count > 1] == []


@pytest.mark.disk
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.torture) for seed in range(2, 200))])
def test_main_has_exactly_the_work_of_tasks_that_rewrite_their_history_and_land(project, seed):
    world = World(project, seed)
    steps = STEPS | USER_STEPS
    try:
        for step in world.dice.choices(list(steps), list(steps.values()), k=50):
            world.run(step)
        for task in list(world.tasks):
            if task in world.tasks:
                world.land(task)
    except Exception as error:
        error.add_note("\n".join(world.log))
        raise
    assert "sot-tui@localhost" not in project.git("log", "--format=%ae", "main")
