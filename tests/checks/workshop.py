"""A real project whose check fails on a file named `broken`, waits while `gate` exists, and logs each run."""

import asyncio
import os
import time
from types import SimpleNamespace

from msgspec.structs import asdict

from sot_tui.base.clock import format_timestamp
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.core import EngineCore
from sot_tui.fleet.checks.check_file import read_checks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.git import new_worktree
from sot_tui.git.checks.run import TurnCheck
from sot_tui.git.checks.values import CheckDetails
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeStoppedError
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.merges.project import LONG_AGO
from tests.support.polling import until

NO_EARLIER_CHECK = CheckDetails()


def wait_for_check(agent, state, **fields):
    def read():
        return read_checks(get_current_comm_home(), os.environ).get(agent)

    def matching():
        check = read()
        return check and check.state.value == state and asdict(check).items() >= fields.items() and check

    return until(matching, read)


def request_tries(folder, count):
    """Store the request that a new task makes. Call it while no daemon runs."""

    async def request():
        core = EngineCore(get_current_comm_home(), os.environ, Fleet())
        await core.get(CheckStore).request_checks(str(folder), count)
        await core.close()

    asyncio.run(request())


class Workshop:
    def __init__(self, project, folder):
        self.project = project
        self.gate = folder / "gate"
        self._log = folder / "runs"
        self._log.touch()
        self._turn_at = 0
        self.command = (
            f"echo $$ $(ps -o nice= -p $$) $(ls) >>{self._log}; echo started; "
            f"while [ -e {self.gate} ]; do sleep 0.05; done; "
            "if [ -e broken ]; then echo FAILED $(cat broken); echo 1 failed; exit 1; fi"
        )
        self.choose(check_turns=True)

    def choose(self, *, check_turns):
        question.save_answer(str(self.project.work), ProjectRecipe(check=self.command), check_turns=check_turns)

    def use(self, **settings):
        question.save_answer(str(self.project.work), ProjectRecipe(**settings), check_turns=True)

    def runs(self):
        """Return each run's pid, niceness and file names."""
        return [line.split() for line in self._log.read_text().splitlines()]

    def add(self, name, files, after=""):
        """Create a worktree with uncommitted files, stacked on the checked work of `after`."""
        stack_on = self.check(after).check.commit if after else ""
        new_worktree.create_worktree(str(self.project.work), name, after and f"wt/{after}", stack_on=stack_on)
        self.project.register_agent(name, last_seen=LONG_AGO)
        self.project.write(self.project.tree(name), files)
        return self.project.tree(name)

    def check(self, name, earlier=NO_EARLIER_CHECK, time_limit=600):
        context = MergeContext(get_current_comm_home(), list, print, lambda _: None)
        folder = self.project.tree(name) if name else self.project.work
        return TurnCheck(context, str(folder), earlier, time_limit).run(reuse_pass=True)

    def report(self, name, state="done"):
        """Record a state as the agent's hooks would."""
        until(lambda: int(time.time()) > self._turn_at)  # the registry tells turns apart by whole seconds
        self._turn_at = time.time()
        facts = {"done": True} if state == "done" else {}
        self.project.register_agent(name, state=state, host="box", status_at=format_timestamp(self._turn_at), **facts)


def stop(reason="CHECK", message="It failed"):
    return MergeStoppedError(MergeFailureReason[reason], message)


def make_plan(top, check="./verify", start="HEAD~", tree="HEAD"):
    return SimpleNamespace(
        source=SimpleNamespace(path=str(top)),
        commits=SimpleNamespace(start=start, fork=start),
        result=SimpleNamespace(tree=tree),
        settings=SimpleNamespace(check=check, setup="", teardown=""),
    )
