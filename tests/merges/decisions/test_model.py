"""Random chains, decisions, late edits and landings on real git, with a colleague who changes the request's branch.

Every line that anyone writes is unique, so the checker needs only the files of the target and of that branch:

* no line arrives that the user has not accepted, or whose task is rejected;
* no line of the colleague's is lost;
* a task counts as landed, or loses its worktree, only if the target has all its lines;
* in the end, all work that is not rejected can be landed.
"""

import os
import random
import re
from dataclasses import dataclass, field

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.pulls.cache import PullRequestCache
from sot_tui.work.merges.context import MergeContext
from sot_tui.work.pulls.combined import following
from tests.merges.decisions.people import Colleague, read_phases, start_task
from tests.merges.queue_driver import wait_for_batch
from tests.pulls.local_github import git

NAMES = "abcde"
SHARED = "".join(f"start of {name}\nend of {name}\nafter {name}\n" for name in NAMES)
METHODS = ("merge", "squash", "rebase")
LOCAL_STEPS = {"accept": 2, "reject": 2, "edit": 3, "move": 1, "land": 4}
REQUEST_STEPS = LOCAL_STEPS | {"land": 6, "change_branch": 5, "end_request": 2}


@dataclass(eq=False)
class Task:
    name: str
    below: list["Task"]
    """The tasks whose work it has, nearest first."""
    lines: set = field(default_factory=set)
    seen: set = field(default_factory=set)
    decision: str | None = None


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
        for name in NAMES[: self.dice.randint(3, 5)]:
            self.start(name)

    @property
    def open_tasks(self):
        return [task for task in self.tasks if self.project.tree(task.name).exists()]

    def play(self):
        steps = REQUEST_STEPS if self.colleague else LOCAL_STEPS
        for step in self.dice.choices(list(steps), list(steps.values()), k=12 if self.colleague else 8):
            undelivered = self.list_undelivered()
            if undelivered:
                task = self.dice.choice(undelivered)
                self.log.append(f"{step} {task.name}")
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
        start_task(self.project, name, parent and parent.name)
        self.edit(task)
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
        present = set(re.findall(r"line-\S+", git(self.project.tree(task.name), "grep", "-h", "--untracked", "")))
        assert task.lines <= present
        assert all(present.isdisjoint(other.lines) for other in rejected)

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
        may_omit_target = self.target == "main" and has_whole_chains and not self.in_request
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
        for task in self.tasks:
            if task not in self.open_tasks or phases.get(task.name) == "landed":
                assert task.lines <= arrived, "a task counts as landed, and the target lacks it"

    def land_the_rest(self):
        self.log.append("the rest")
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
    "seed", [*range(4), *(pytest.param(seed, marks=pytest.mark.torture) for seed in range(4, 300))]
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
