"""The steps of the model: what the agents, the user and a colleague do to a project with a real daemon."""

import os
import random
import shutil
from contextlib import contextmanager

from sot_tui.base.disk import Disk
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.daemon.moving import rewrite_paths_after_folder_move
from sot_tui.git.decisions.decision_file import DECISION_FILE
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.pulls.combined import following
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.merges.decisions.model.agents import IGNORED, Agent, PlannedAgent, Task
from tests.merges.decisions.model.checker import Checker
from tests.merges.decisions.model.keys import press_merge_key
from tests.merges.decisions.people import Colleague, read_phases
from tests.merges.queue_driver import wait_for_batch
from tests.support.polling import until

NAMES = "abcde"
SHARED = "".join(f"start of {name}\nend of {name}\nafter {name}\n" for name in NAMES)
METHODS = ("merge", "squash", "rebase")
REFUSE_KEYS = "#!/bin/sh\n! git diff --cached | grep '^+secret-key'\n"
MAX_ROUNDS = 10
"""How often the user may have to send tasks back in the end. A landing tells of one obstacle in each chain."""


class World:
    def __init__(self, project, machine, user, folder, seed):
        self.project = project
        self.machine = machine
        self.user = user
        self.dice = random.Random(seed)
        self.log = []
        self.tasks = []
        self.withstood = []
        """The steps that have really put something unseen in a landing's way, which the product then kept out."""
        self.target = self.dice.choice(["main", "main", "develop"])
        project.save(project.work, {"shared": SHARED, ".gitignore": IGNORED})
        project.write(project.work, {".env": "secret-env\n"})
        question.save_answer(str(project.work), ProjectRecipe(".env", "", ""))
        project.git("branch", "develop")
        self.colleague = Colleague(project, folder, self.target) if seed % 2 else None
        self.checker = Checker(project, self.colleague, self.tasks)
        self.checker.users_lines |= self.checker.read_lines_in_history(self.target)
        self.checker.allow_words(self.checker.read_messages(self.target))
        self.is_branch_edited = False
        self.in_request = []

    @property
    def open_tasks(self):
        return [task for task in self.tasks if task.is_deleted or task.agent.folder.exists()]

    def play(self, steps):
        for name in NAMES[: self.dice.randint(3, 5)]:
            self.start(name)
        for step in steps:
            candidates = self.list_candidates(step)
            if candidates:
                task = self.dice.choice(candidates)
                self.log.append(f"{step} {task.name}")
                if step not in {"rename", "rename_target", "collect", "delete_folder"}:
                    self.restore_folders()
                getattr(self, step)(task)
        self.land_the_rest()

    def list_candidates(self, step):
        undelivered = self.list_undelivered()
        if step in {"resolve", "purge"}:  # a follower catches up with the task below it, and not with the target
            roots = (task for task in undelivered if set(task.below).isdisjoint(undelivered))
            return [task for task in roots if task not in self.in_request]
        return undelivered

    def list_undelivered(self):
        arrived = self.checker.read_lines(self.target)
        return [task for task in self.open_tasks if not task.lines <= arrived]

    def check(self):
        self.checker.check(self.target, self.open_tasks)

    def wait_for_phase(self, task, phase):
        until(lambda: read_phases(self.project)[task.agent.handle] == phase, lambda: read_phases(self.project))

    # -- the agents ----------------------------------------------------------------------------------------------------

    def start(self, name):
        parent = self.dice.choice([None, *self.tasks, *self.tasks[-1:]])
        agent_class = PlannedAgent if parent is None and self.dice.random() < 0.6 else Agent
        task = Task(name, agent_class(self.project, self.machine, name), [parent, *parent.below] if parent else [])
        self.log.append(f"start {name} after {parent and parent.name}, {agent_class.__name__}")
        self.tasks.append(task)
        task.agent.start(parent and parent.name)
        self.take_turn(task)
        self.user.handles[name] = task.agent.handle
        if self.dice.random() < 0.8:
            self.accept(task)

    def edit(self, task):
        line = f"line-{task.name}-{len(self.log)}"
        folder = task.agent.folder
        files = {line: f"{line}\n"}
        if self.dice.random() < 0.6:
            end = f"end of {task.name}"
            files["shared"] = (folder / "shared").read_text().replace(end, f"{line}-shared\n{end}")
            task.lines.add(f"{line}-shared")
        task.lines.add(line)
        self.project.write(folder, files)
        commits = self.dice.random() < 0.5
        if commits:
            task.agent.commit(line)
        self.log.append(f"  {list(files)}, committed: {commits}")

    @contextmanager
    def turn(self, task, prompt=""):
        """Every turn ends with a new line. Unlike a late edit, that ends a rejection, and the engine keeps the work."""
        with task.agent.turn(prompt):
            yield
            self.edit(task)

        def has_decision_ended():
            decision = DECISION_FILE.load(Disk(), os.environ).get(task.agent.task_id)
            return decision is None or decision.is_acceptance_outdated

        until(lambda: task.lines <= self.checker.read_kept_lines(), "the turn's work is kept")
        until(has_decision_ended, "the turn has ended the decision")
        task.agent.rest()
        task.kept = set(task.lines)
        task.decision = None

    def take_turn(self, task):
        with self.turn(task):
            pass

    def send_back(self, task, prompt):
        self.log.append(f"  to {task.name}: {prompt}")
        with self.turn(task, prompt):
            task.agent.obey(prompt)
        if "`git merge" in prompt or "`git rebase" in prompt:
            task.can_be_stacked = False

    def skip_hook(self, task):
        """Commit a key with `--no-verify`. The user has a hook that refuses it."""
        hook = self.project.work / ".git/hooks/pre-commit"
        self.project.write(hook.parent, {hook.name: REFUSE_KEYS})
        hook.chmod(0o755)
        with self.turn(task):
            self.project.write(task.agent.folder, {f"key-{task.name}-{len(self.log)}": "secret-key\n"})
            task.agent.commit("Add a key", "--no-verify")
        task.hazards.add("skip_hook")
        self.overlook(task)

    def rewrite_gitignore(self, task):
        """Replace `.gitignore`, as a generator does. The agent may notice, after it has committed our `.env`."""
        agent = task.agent
        with self.turn(task):
            self.project.write(agent.folder, {".gitignore": ""})
            assert "?? .env" in agent.git("status", "--porcelain"), "the worktree has no copy of .env"
            (ending,) = self.dice.choices(["noticed", "committed", "uncommitted"], [3, 5, 2])
            self.log.append(f"  {ending}")
            if ending != "uncommitted":
                agent.commit("Set up the build")
            if ending == "noticed":
                agent.ignore_env_again()
        task.hazards.add("rewrite_gitignore")
        task.can_be_stacked = False
        self.overlook(task)

    # -- the user ------------------------------------------------------------------------------------------------------

    def overlook(self, task):
        """Accept a task without noticing its secret, and often try to land it at once."""
        self.accept(task)
        if self.dice.random() < 0.5:
            self.land(task)

    def mark(self, task):
        """Mark a task with unread work, as for a prompt to several, and press the merge key on another."""
        if task.decision or task.lines <= task.seen:
            self.take_turn(task)
        self.press_merge_key(task, marked=[task.agent.handle])
        self.withstood.append("mark")

    def resolve(self, task):
        """Let an accepted task conflict with the target, send it back, and merge without reading the resolution."""
        self.end_request(None)
        self.accept(task)
        new = min(task.lines - self.checker.read_lines(self.target))
        self.commit_on_target({new.removesuffix("-shared"): f"theirs-{len(self.log)}\n"})
        task.can_be_stacked = False
        prompts = self.land_tasks([task], needs_prompts=True)
        assert task in prompts, "a conflict has left no prompt"
        self.send_back(task, prompts[task])
        self.press_merge_key(task)
        task.decision = "accepted"  # so it may be named in a landing, which must refuse it until it is accepted again
        if "conflict" in prompts[task]:
            self.withstood.append("resolve")

    def press_merge_key(self, unread, marked=()):
        """Land whatever `M` offers, unless that is just the selected task and the user has not decided on it."""
        undelivered = self.list_undelivered()
        selected = self.dice.choice([task for task in undelivered if task is not unread] or undelivered)
        handles = press_merge_key([task.agent.handle for task in undelivered], selected.agent.handle, marked)
        offered = [task for task in self.open_tasks if task.agent.handle in handles]
        self.log.append(f"  M on {selected.name} offers {[task.name for task in offered]}")
        if offered != [selected] or selected.decision:
            self.try_to_land(offered)

    def accept(self, task):
        self.user.accept(task.name)
        task.decision = "accepted"
        task.seen = set(task.lines)

    def reject(self, task):
        if task.lines.isdisjoint(self.checker.read_lines_in_history(self.target)):
            self.user.reject(task.name)
            task.decision = "rejected"

    def move(self, task):
        rejected = [other for other in task.below if other.decision == "rejected"]
        if not rejected or task.decision == "rejected":
            return
        phase = read_phases(self.project)[task.agent.handle]
        if phase != "needs_you" and not all(other.can_be_stacked for other in rejected):
            return  # a rebase has dropped the rejected commits that it has, so it may land without a move
        assert phase == "needs_you", phase
        outcome = self.user.unblock(task.name)
        if ".env would be overwritten" in outcome["fault"]:  # a task below has committed its own copy
            for other in task.below:
                if "rewrite_gitignore" in other.hazards and other not in rejected:
                    self.send_back(other, ".env must stay on this machine")
                    self.accept(other)
            outcome = self.user.unblock(task.name)
        assert outcome["sentence"].startswith("Moved"), outcome
        for moved in (task, *task.below):
            if moved not in rejected:
                moved.below = [other for other in moved.below if other not in rejected]
        present = self.checker.read_folder(task)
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
        if not all(member.can_be_stacked for member in (task, *chain)):
            return
        self.log.append(f"  from {[other.name for other in picked]}")
        result = self.user.go_on(task.name, *(other.name for other in picked))
        self.log.append(f"  {result['fault'] or result['sentence']}")
        must_refuse = task in chain or any(member.decision == "rejected" for member in (task, *chain))
        assert bool(result["fault"]) == must_refuse
        if must_refuse:
            return
        self.put_in_order([*chain, task])
        assert set().union(task.lines, *(other.lines for other in picked)) <= self.checker.read_folder(task)
        self.check()

    def do_without(self, task):
        """Take one of the tasks below out of a task's chain."""
        chain = [member for member in reversed(task.below) if member in self.list_undelivered()]
        if not chain or any(member.decision == "rejected" or member in self.in_request for member in (task, *chain)):
            return
        if not all(member.can_be_stacked for member in (task, *chain)):
            return
        unwanted = self.dice.choice(chain)
        result = self.user.go_on(task.name, without=[unwanted.name])
        self.log.append(f"  {unwanted.name}: {result['fault'] or result['sentence']}")
        assert not result["fault"]
        self.put_in_order([*(member for member in chain if member is not unwanted), task])
        assert task.lines <= self.checker.read_folder(task)
        assert unwanted.lines.isdisjoint(self.checker.read_folder(task))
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
        self.try_to_land(
            [task for task in self.open_tasks if task.decision and (task is first or self.dice.random() < 0.6)]
        )

    def try_to_land(self, chosen):
        is_second_request = self.in_request and not set(chosen) & set(self.in_request)
        if not chosen or is_second_request:  # the colleague follows one request at a time
            return
        for task, prompt in self.land_tasks(chosen).items():
            if task.decision == "accepted" and self.dice.random() < 0.7:
                self.send_back(task, prompt)
                self.overlook(task)
                break  # the other prompts may be out of date by now

    def land_tasks(self, chosen, *, needs_prompts=False):
        """Return the prompts for the tasks that have stayed. Only the engine's queue tells them."""
        has_whole_chains = all(other in chosen for task in chosen for other in task.below)
        may_omit_target = self.target != "develop" and has_whole_chains and not self.in_request
        into = "" if may_omit_target and self.dice.random() < 0.7 else self.target
        method = "pr" if self.colleague else self.dice.choice(METHODS)
        before = self.checker.read_request()
        self.log.append(f"  {[task.name for task in chosen]} by {method} into {into!r}")
        prompts = {}
        if self.in_request or (not needs_prompts and self.dice.random() < 0.5):
            options = ["--together" if self.colleague else f"--{method}", *self.dice.choice([[], ["--commit"]])]
            handles = (f"@{task.agent.handle}" for task in chosen)
            output = self.run_merge(*handles, *options, *(["--into", into] if into else []))
            assert self.is_branch_edited or "Someone else" not in output, '"update branch" has blocked an update'
        else:
            prompts = self.queue(chosen, into, method)
        sent = self.checker.read_request()
        if sent != before:
            self.checker.assert_no_rejected_line(self.colleague.branch)
            new = sent - self.checker.read_lines(self.target)
            self.in_request = [task for task in self.open_tasks if task.lines & new]
        self.check()
        return prompts

    def run_merge(self, *args):
        _, out, err = self.project.box.run("merge", *args, "--yes")
        self.log.append((out + err).decode())
        plan_facts = (line for line in out.decode().splitlines() if line.startswith("  "))
        self.checker.allow_words(*plan_facts)
        return self.log[-1]

    def queue(self, chosen, into, method):
        run = self.machine.run_engine_command
        planned = run(
            "plan_merges", agents=[task.agent.handle for task in chosen], into=into, for_request=method == "pr"
        )
        previews = [preview for preview in planned["previews"] if preview["shown"]]
        if not previews:
            return {}
        choices = {"method": method, "removal_shown": True, "commit_message": f"Finish {len(self.log)}"}
        self.checker.allow_words(choices["commit_message"])
        for preview in previews:
            variants = (item for item in preview["descriptions"] if method in {item["method"], "pr"})
            self.checker.allow_words(*(variant["added_subject"] for variant in variants))
        batch = os.urandom(4).hex()
        requests = [{"shown": preview["shown"], "choices": choices} for preview in previews]
        assert run("queue_merges", batch=batch, requests=requests)["good"]
        prompts = {}
        merges = wait_for_batch(self.machine, batch)
        for task in chosen:
            if merge := merges.get(f"wt/{task.name}"):
                self.log.append(merge["text"])
                if prompt := run("read_merge_output", id=merge["id"])["fix_prompt"]:
                    prompts[task] = prompt
        return prompts

    # -- the user, with git --------------------------------------------------------------------------------------------

    def delete_folder(self, task):
        if task.is_deleted or task.agent.is_planned or task in self.in_request or task.kept != task.lines:
            return
        shutil.rmtree(task.agent.folder)
        task.is_deleted = True
        if self.dice.random() < 0.5:
            self.log.append("  pruned")
            self.project.git("worktree", "prune")
        if self.dice.random() < 0.5:
            self.collect(task)
        self.wait_for_phase(task, "rejected" if task.decision == "rejected" else "needs_you")
        self.check()

    def restore_folders(self):
        for task in self.tasks:
            if task.is_deleted:
                self.log.append(f"  restore {task.name}")
                self.project.run("worktree-new", task.name, "--restore")
                task.is_deleted = False
                assert task.lines <= self.checker.read_folder(task)

    def merge_by_hand(self, task):
        """Merge a task that the user has accepted as it is, and that builds on nothing unmerged."""
        arrived = self.checker.read_lines(self.target)
        if (
            task.decision != "accepted"
            or task.seen != task.lines
            or self.checker.read_folder(task) - arrived != task.lines
        ):
            return
        if task.hazards or not task.can_be_stacked:  # git would bring along what we keep out
            return
        has_followers = any(task in other.below for other in self.open_tasks)
        if self.target != self.project.git("branch", "--show-current").strip() or has_followers or task.below:
            return
        task.agent.commit("By hand")
        how = self.dice.choice(["--no-ff", "--squash"])
        self.log.append(f"  {how}")
        self.project.git("merge", "-q", "--no-commit", how, f"wt/{task.name}")
        self.project.git("commit", "-qm", "Merged by hand")
        self.checker.allow_words("Merged by hand")
        if self.dice.random() < 0.7:
            self.project.git("worktree", "remove", "--force", str(task.agent.folder))
            self.project.git("branch", "-D", f"wt/{task.name}")
            self.wait_for_phase(task, "landed")
        self.check()

    @contextmanager
    def on_target(self):
        before = self.project.git("branch", "--show-current").strip()
        self.project.git("switch", "-q", self.target)
        yield
        self.project.git("switch", "-q", before)

    def commit_on_target(self, files):
        if self.colleague:
            self.colleague.commit(self.target, files)
            self.note_colleagues_work()
            return
        with self.on_target():
            self.project.save(self.project.work, files)
        self.checker.users_lines.update(*map(str.splitlines, files.values()))
        self.checker.allow_words("Write", *files)

    def purge(self, task):
        """Commit a secret, let a task catch up with that, and take the secret out of the target without a trace."""
        git = self.project.git
        name = f"rates-{len(self.log)}"
        with self.on_target():
            self.project.save(self.project.work, {name: "rates\n", f"{name}-key": "secret-purged\n"})
        self.checker.users_lines.add("rates")
        self.checker.allow_words("Write Add", name, f"{name}-key")
        command = self.dice.choice(["merge", "rebase"])
        with self.turn(task):
            task.agent.catch_up(command, self.target)
        # An amended commit would be one that the user has not pushed, and requests do not land those.
        how = "reset" if self.colleague else self.dice.choice(["reset", "--no-edit", f"--message=Add {name}"])
        self.log.append(f"  {command}, {how}")
        with self.on_target():
            if how == "reset":
                git("reset", "-q", "--hard", "HEAD^")
            else:
                git("rm", "-q", f"{name}-key")
                git("commit", "-q", "--amend", how)
        self.prune(expires_reflogs=True)
        assert (task.agent.folder / f"{name}-key").exists()
        task.hazards.add("purge")
        task.can_be_stacked = False
        self.overlook(task)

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
        self.prune(expires_reflogs=self.dice.random() < 0.3)
        self.check()

    def prune(self, *, expires_reflogs):
        self.machine.stop()  # `--prune=now` would also delete the objects that the daemon is just writing
        if expires_reflogs:
            self.log.append("  reflogs expired")
            self.project.git("reflog", "expire", "--expire=now", "--all")
        self.project.git("gc", "-q", "--prune=now")
        self.machine.start()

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
        self.note_colleagues_work()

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
        self.note_colleagues_work()
        self.is_branch_edited = False
        self.settle_request()
        self.in_request = []
        assert "landing" not in read_phases(self.project).values()
        self.check()

    def take_out(self, task):
        new = (self.checker.read_request() - self.checker.read_lines(self.target)) & task.lines
        self.log.append(f"  without {task.name}")
        self.colleague.take_out(min(line for line in new if not line.endswith("shared")))

    def settle_request(self):
        """Do now what the daemon does once a minute."""
        home = get_current_comm_home()
        context = MergeContext(home, lambda: (), print, lambda _: None)
        for common, request in PullRequestCache(home, os.environ).read().list_combined_requests():
            self.log.append(str(following.follow_request(context, common, request)))

    def note_colleagues_work(self):
        """Everything of ours on the forge has been checked when it arrived, so all that is new is the colleague's."""
        lines = self.checker.read_request() | self.checker.read_lines(self.target)
        self.checker.colleagues_lines = {line for line in lines if line.startswith("theirs")}
        self.checker.users_lines |= {"news", *self.checker.colleagues_lines}
        self.checker.allow_words(self.checker.read_messages("--all"))

    # -- the end -------------------------------------------------------------------------------------------------------

    def land_the_rest(self):
        self.log.append("the rest")
        self.restore_folders()
        self.end_request(None, is_faithful=True)
        wanted = [task for task in self.list_undelivered() if task.decision != "rejected"]
        for task in wanted:
            self.move(task)
            self.accept(task)
        for _ in range(MAX_ROUNDS):
            if not wanted:
                break
            has_obstacles = any(task.hazards or not task.can_be_stacked for task in wanted)
            prompts = self.land_tasks(wanted, needs_prompts=has_obstacles)
            self.end_request(None, is_faithful=True)
            wanted = [task for task in self.list_undelivered() if task in wanted]
            if not prompts:
                break
            for task, prompt in prompts.items():
                self.send_back(task, prompt)
                self.accept(task)
        assert not wanted, f"accepted work could not land: {[task.name for task in wanted]}"
        arrived = self.checker.read_lines(self.target)
        self.withstood += [step for task in self.tasks if task.lines <= arrived for step in task.hazards]
