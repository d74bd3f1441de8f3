"""Random chains, moves, decisions, late edits and landings on real git, with a colleague who changes the request.

The user also uses git: they delete folders, merge by hand, rename the project and its branch, and collect garbage.

Every line that anyone writes is unique, so the checker needs only the files of the target and of that branch:

* no line arrives that the user has not accepted, or whose task is rejected;
* no line of the colleague's is lost;
* a task counts as landed, or loses its worktree to us, only if the target has all its lines;
* no line of a finished turn is lost, and a new plan leaves out every task that has landed;
* in the end, all work that is not rejected can be landed.
"""

import os
import random
import re
import shutil
import time
from dataclasses import dataclass, field

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.disk import Disk
from sot_tui.base.git.decision_file import read_decisions
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.daemon.moving import rewrite_paths_after_folder_move
from sot_tui.fleet.agent_keys import make_unplanned_task_id
from sot_tui.pulls.cache import PullRequestCache
from sot_tui.work.merges.context import MergeContext
from sot_tui.work.pulls.combined import following
from tests.merges.decisions.people import Colleague, read_phases
from tests.merges.project import LONG_AGO
from tests.merges.queue_driver import wait_for_batch
from tests.outcomes.history import list_turn_refs, plan_task, read_plan
from tests.pulls.local_github import git
from tests.support.polling import until

NAMES = "abcde"
SHARED = "".join(f"start of {name}\nend of {name}\nafter {name}\n" for name in NAMES)
METHODS = ("merge", "squash", "rebase")
STEPS = {
    "accept": 2,
    "reject": 2,
    "edit": 3,
    "take_turn": 1,
    "move": 1,
    "go_on": 4,
    "do_without": 2,
    "land": 4,
    "delete_folder": 3,
    "rename": 1,
    "collect": 2,
}
LOCAL_STEPS = STEPS | {"merge_by_hand": 3, "rename_target": 1}
REQUEST_STEPS = STEPS | {"land": 6, "change_branch": 5, "end_request": 2}
GATE_SEEDS = (4, 5)
"""One lands locally and one through pull requests. Together they draw every step that the first six seeds do."""


@dataclass(eq=False)
class Task:
    name: str
    below: list[Task]
    """The tasks whose work it has, nearest first."""
    lines: set = field(default_factory=set)
    kept: set = field(default_factory=set)
    """The lines that it had at the end of its last turn."""
    seen: set = field(default_factory=set)
    decision: str | None = None
    is_deleted: bool = False
    """The user has deleted its folder, and not yet brought it back."""


class World:
    def __init__(self, project, machine, user, folder, seed):
        self.project = project
        self.machine = machine
        self.user = user
        self.dice = random.Random(seed)
        self.log = []
        self.tasks = []
        self.target = self.dice.choice(["main", "main", "develop"])
        project.save(project.work, {"shared": SHARED})
        project.git("branch", "develop")
        self.colleague = Colleague(project, folder, self.target) if seed % 2 else None
        self.colleagues_lines = set()
        self.is_branch_edited = False
        self.in_request = []
        self.turns = 0
        for name in NAMES[: self.dice.randint(3, 5)]:
            self.start(name)

    @property
    def open_tasks(self):
        return [task for task in self.tasks if task.is_deleted or self.project.tree(task.name).exists()]

    def play(self):
        steps = REQUEST_STEPS if self.colleague else LOCAL_STEPS
        for step in self.dice.choices(list(steps), list(steps.values()), k=16 if self.colleague else 12):
            undelivered = self.list_undelivered()
            if undelivered:
                task = self.dice.choice(undelivered)
                self.log.append(f"{step} {task.name}")
                if step not in {"rename", "rename_target", "collect", "delete_folder"}:
                    self.restore_folders()
                getattr(self, step)(task)

    def list_undelivered(self):
        arrived = self.read_lines(self.target)
        return [task for task in self.open_tasks if not task.lines <= arrived]

    # -- the agents ----------------------------------------------------------------------------------------------------

    def start(self, name):
        parent = self.dice.choice([None, *self.tasks, *self.tasks[-1:]])
        task = Task(name, [parent, *parent.below] if parent else [])
        self.log.append(f"start {name} after {parent and parent.name}")
        self.tasks.append(task)
        plan_task(self.project, name, parent and parent.name)
        self.take_turn(task)
        if self.dice.random() < 0.8:
            self.accept(task)

    def edit(self, task):
        line = f"line-{task.name}-{len(self.log)}"
        folder = self.project.tree(task.name)
        files = {line: f"{line}\n"}
        if self.dice.random() < 0.6:
            end = f"end of {task.name}"
            files["shared"] = (folder / "shared").read_text().replace(end, f"{line}-shared\n{end}")
            task.lines.add(f"{line}-shared")
        task.lines.add(line)
        self.project.write(folder, files)
        commits = self.dice.random() < 0.5
        if commits:
            self.project.git("add", "--all", at=folder)
            self.project.git("commit", "-qm", line, at=folder)
        self.log.append(f"  {list(files)}, committed: {commits}")

    def take_turn(self, task):
        """Unlike a late edit, a turn that changes the files ends the user's decision. The engine keeps its work."""
        self.edit(task)
        self.turns += 1
        self.project.register_agent(task.name, state="done", status_at=format_timestamp(time.time() - 999 + self.turns))
        until(lambda: task.lines <= self.read_kept_lines())
        task_id = make_unplanned_task_id(str(self.project.tree(task.name)))
        until(lambda: task_id not in read_decisions(Disk(), os.environ))
        self.project.register_agent(task.name, last_seen=LONG_AGO)
        task.kept = set(task.lines)
        task.decision = None

    # -- the user ------------------------------------------------------------------------------------------------------

    def accept(self, task):
        self.user.accept(task.name)
        task.decision = "accepted"
        task.seen = set(task.lines)

    def reject(self, task):
        if task.lines.isdisjoint(self.read_lines(self.target)):
            self.user.reject(task.name)
            task.decision = "rejected"

    def move(self, task):
        rejected = [other for other in task.below if other.decision == "rejected"]
        if not rejected or task.decision == "rejected":
            return
        assert read_phases(self.project)[task.name] == "needs_you"
        outcome = self.user.unblock(task.name)
        assert outcome["sentence"].startswith("Moved"), outcome
        for moved in (task, *task.below):
            if moved not in rejected:
                moved.below = [other for other in moved.below if other not in rejected]
        present = self.read_folder(task)
        assert task.lines <= present
        assert all(present.isdisjoint(other.lines) for other in rejected)

    def go_on(self, task):
        """Let a task go on from one or two others. Only a circle or rejected work may stand in the way."""
        undelivered = self.list_undelivered()
        others = [other for other in undelivered if other is not task]
        picked = self.dice.sample(others, min(len(others), self.dice.randint(1, 2)))
        below = [*reversed(task.below), *(member for other in picked for member in (*reversed(other.below), other))]
        chain = [member for member in dict.fromkeys(below) if member in undelivered]
        if not picked or {task, *chain} & set(self.in_request):
            return
        self.log.append(f"  from {[other.name for other in picked]}")
        result = self.user.go_on(task.name, *(other.name for other in picked))
        self.log.append(f"  {result['fault'] or result['sentence']}")
        must_refuse = task in chain or any(member.decision == "rejected" for member in (task, *chain))
        assert bool(result["fault"]) == must_refuse
        if must_refuse:
            return
        self.put_in_order([*chain, task])
        assert set().union(task.lines, *(other.lines for other in picked)) <= self.read_folder(task)
        self.check()

    def do_without(self, task):
        """Take one of the tasks below out of a task's chain."""
        chain = [member for member in reversed(task.below) if member in self.list_undelivered()]
        if not chain or any(member.decision == "rejected" or member in self.in_request for member in (task, *chain)):
            return
        unwanted = self.dice.choice(chain)
        result = self.user.go_on(task.name, without=[unwanted.name])
        self.log.append(f"  {unwanted.name}: {result['fault'] or result['sentence']}")
        assert not result["fault"]
        self.put_in_order([*(member for member in chain if member is not unwanted), task])
        assert task.lines <= self.read_folder(task)
        assert unwanted.lines.isdisjoint(self.read_folder(task))
        self.check()

    def put_in_order(self, chain):
        for position, member in enumerate(chain):
            member.below = chain[:position][::-1]
        # A follower stays on the task that was moved, and lands after all below that.
        for other in self.list_undelivered():
            if other.below and other not in chain:
                other.below = [other.below[0], *other.below[0].below]

    def land(self, first):
        """Try to land some tasks. One without a decision is never named, since that would allow it to land."""
        chosen = [task for task in self.open_tasks if task.decision and (task is first or self.dice.random() < 0.6)]
        if self.in_request and not set(chosen) & set(self.in_request):
            return  # the colleague follows one request at a time
        if chosen:
            self.land_tasks(chosen)

    def land_tasks(self, chosen):
        names = [task.name for task in chosen]
        has_whole_chains = all(other in chosen for task in chosen for other in task.below)
        may_omit_target = self.target != "develop" and has_whole_chains and not self.in_request
        into = "" if may_omit_target and self.dice.random() < 0.7 else self.target
        method = "pr" if self.colleague else self.dice.choice(METHODS)
        before = self.read_request()
        self.log.append(f"  {names} by {method} into {into!r}")
        if self.in_request or self.dice.random() < 0.5:
            options = ["--together" if self.colleague else f"--{method}", *self.dice.choice([[], ["--commit"]])]
            output = self.run_merge(*(f"@{name}" for name in names), *options, *(["--into", into] if into else []))
            assert self.is_branch_edited or "Someone else" not in output, '"update branch" has blocked an update'
        else:
            self.queue(names, into, method)
        sent = self.read_request()
        if sent != before:
            self.assert_allowed(sent)
            self.in_request = [task for task in self.open_tasks if task.lines & (sent - self.read_lines(self.target))]
        self.check()

    def run_merge(self, *args):
        _, out, err = self.project.box.run("merge", *args, "--yes")
        self.log.append((out + err).decode())
        assert "Traceback" not in self.log[-1]
        return self.log[-1]

    def queue(self, names, into, method):
        planned = self.machine.run_engine_command("plan_merges", agents=names, into=into, for_request=method == "pr")
        choices = {"method": method, "removal_shown": True, "commit_message": f"Finish {len(self.log)}"}
        requests = [{"shown": item["shown"], "choices": choices} for item in planned["previews"] if item["shown"]]
        if requests:
            batch = os.urandom(4).hex()
            assert self.machine.run_engine_command("queue_merges", batch=batch, requests=requests)["good"]
            self.log += [merge["text"] for merge in wait_for_batch(self.machine, batch).values()]

    # -- the user, with git --------------------------------------------------------------------------------------------

    def delete_folder(self, task):
        if task.is_deleted or task in self.in_request or task.kept != task.lines:
            return
        shutil.rmtree(self.project.tree(task.name))
        task.is_deleted = True
        if self.dice.random() < 0.5:
            self.log.append("  pruned")
            self.project.git("worktree", "prune")
        if self.dice.random() < 0.5:
            self.collect(task)
        expected = {"rejected" if task.decision == "rejected" else "needs_you"}
        until(lambda: read_phases(self.project)[task.name] in expected, lambda: read_phases(self.project))
        self.check()

    def restore_folders(self):
        for task in self.tasks:
            if task.is_deleted:
                self.log.append(f"  restore {task.name}")
                self.project.run("worktree-new", task.name, "--restore")
                task.is_deleted = False
                assert task.lines <= self.read_folder(task)

    def merge_by_hand(self, task):
        """Merge a task that the user has accepted as it is, and that builds on nothing unmerged."""
        arrived = self.read_lines(self.target)
        if task.decision != "accepted" or task.seen != task.lines or self.read_folder(task) - arrived != task.lines:
            return
        folder = self.project.tree(task.name)
        has_followers = any(task in other.below for other in self.open_tasks)
        if self.target != self.project.git("branch", "--show-current").strip() or has_followers or task.below:
            return
        self.project.git("add", "--all", at=folder)
        self.project.git("commit", "-qm", "By hand", "--allow-empty", at=folder)
        how = self.dice.choice(["--no-ff", "--squash"])
        self.log.append(f"  {how}")
        self.project.git("merge", "-q", "--no-commit", how, f"wt/{task.name}")
        self.project.git("commit", "-qm", "Merged by hand")
        if self.dice.random() < 0.7:
            self.project.git("worktree", "remove", "--force", str(folder))
            self.project.git("branch", "-D", f"wt/{task.name}")
            until(lambda: read_phases(self.project)[task.name] == "landed", lambda: read_phases(self.project))
        self.check()

    def rename(self, _):
        self.machine.stop()
        box = self.project.box
        old = box.work
        box.work = old.rename(old.with_name(f"{old.name}x"))
        box.env["PWD"] = str(box.work)
        rewrite_paths_after_folder_move(get_current_comm_home(), os.environ, str(old), str(box.work))
        self.machine.start()
        self.check()

    def rename_target(self, _):
        if self.target == "main":
            self.target = "trunk"
            self.project.git("branch", "-m", "main", self.target)
            self.check()

    def collect(self, _):
        self.project.git("gc", "-q", "--prune=now")
        self.check()

    # -- the colleague -------------------------------------------------------------------------------------------------

    def change_branch(self, _):
        colleague = self.colleague
        if not self.in_request:
            return
        line = f"theirs-{len(self.log)}"
        how = self.dice.choice(["merge", "rebase"])
        change = self.dice.choice(["commit", "update", "update", "update by hand"])
        self.log.append(f"  {change}, {how}")
        if change == "commit":
            colleague.commit(colleague.branch, {line: f"{line}\n"})
        else:
            colleague.commit(self.target, {f"news-{line}": "news\n"})
            colleague.update_branch(how, {line: f"{line}\n"} if change == "update by hand" else None)
        self.is_branch_edited |= change != "update"
        self.note_colleagues_lines()

    def end_request(self, _, *, is_faithful=False):
        if not self.in_request:
            return
        how = self.dice.choice(METHODS if is_faithful else [*METHODS, "close"])
        if any(task.decision == "rejected" for task in self.in_request):
            how = "close"  # as the user is told to
        if how == "close":
            self.colleague.delete_branch()
        else:
            if not is_faithful and self.dice.random() < 0.5:
                self.take_out(self.dice.choice(self.in_request))
            self.colleague.merge_request(how)
        self.log.append(f"  {how}")
        self.note_colleagues_lines()
        self.is_branch_edited = False
        self.settle_request()
        self.in_request = []
        assert "landing" not in read_phases(self.project).values()
        self.check()

    def take_out(self, task):
        new = (self.read_request() - self.read_lines(self.target)) & task.lines
        self.log.append(f"  without {task.name}")
        self.colleague.take_out(min(line for line in new if not line.endswith("shared")))

    def settle_request(self):
        """Do now what the daemon does once a minute."""
        home = get_current_comm_home()
        context = MergeContext(home, lambda: (), print, lambda _: None)
        for common, request in PullRequestCache(home, os.environ).read().list_combined_requests():
            self.log.append(str(following.follow_request(context, common, request)))

    def note_colleagues_lines(self):
        lines = self.read_request() | self.read_lines(self.target)
        self.colleagues_lines = {line for line in lines if line.startswith("theirs")}

    # -- the checker ---------------------------------------------------------------------------------------------------

    def read_lines(self, branch):
        repository = self.colleague.remote if self.colleague else self.project.work
        return set(re.findall(r"(?m)^(?:line|theirs)-\S+", git(repository, "grep", "-h", "", branch)))

    def read_folder(self, task):
        return set(re.findall(r"line-\S+", git(self.project.tree(task.name), "grep", "-h", "--untracked", "")))

    def read_kept_lines(self):
        commits = list_turn_refs(self.project)
        return set(re.findall(r"line-\S+", self.project.git("grep", "-h", "", *commits))) if commits else set()

    def read_request(self):
        branch = self.colleague and self.colleague.branch
        return self.read_lines(branch) if branch else set()

    def assert_allowed(self, lines):
        for task in self.tasks:
            assert task.decision != "rejected" or lines.isdisjoint(task.lines), "a rejected line has arrived"
            assert lines & task.lines <= task.seen, "an unseen line has arrived"

    def check(self):
        arrived = self.read_lines(self.target)
        self.assert_allowed(arrived)
        assert self.colleagues_lines <= arrived | self.read_request(), "a colleague's line is lost"
        phases = read_phases(self.project)
        kept = self.read_kept_lines()
        for task in self.tasks:
            if task not in self.open_tasks or phases.get(task.name) == "landed":
                assert task.lines <= arrived, "a task counts as landed, and the target lacks it"
            assert task.kept <= arrived | kept, "a line of a finished turn has no ref"
            state = read_plan(self.project, task.name)
            assert state, "a task would be planned again"
            assert state == "merged" or task in self.open_tasks, "a landed task is not known as such"
            assert state != "merged" or task.lines & arrived, "a task is recorded as landed, and the target lacks it"

    def land_the_rest(self):
        self.log.append("the rest")
        self.restore_folders()
        self.end_request(None, is_faithful=True)
        wanted = [task for task in self.list_undelivered() if task.decision != "rejected"]
        for task in wanted:
            self.move(task)
            self.accept(task)
        if wanted:
            self.land_tasks(wanted)
            self.end_request(None, is_faithful=True)
        arrived = self.read_lines(self.target)
        assert [task.name for task in wanted if not task.lines <= arrived] == [], "accepted work could not land"


@pytest.mark.parametrize(
    "seed",
    [
        *GATE_SEEDS,
        *(pytest.param(seed, marks=pytest.mark.stress) for seed in range(6) if seed not in GATE_SEEDS),
        *(pytest.param(seed, marks=pytest.mark.torture) for seed in range(6, 300)),
    ],
)
@pytest.mark.timeout(900)
def test_exactly_the_accepted_lines_land_and_no_line_of_a_colleague_is_lost(project, machine, user, tmp_path, seed):
    world = World(project, machine, user, tmp_path, seed)
    try:
        world.play()
        world.land_the_rest()
    except Exception as error:
        error.add_note("\n".join(world.log))
        raise
