"""At home: asks a server's engine, and moves commits with git, both over the ssh connection that we have.

Home starts every transfer. Git runs no hook, gives the server no ref of ours, and checks the objects that it fetches.
"""

import os
import re
from collections.abc import Callable, Mapping
from typing import Self

from sot_tui.base.errors import RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.client.machines import git_access, stored
from sot_tui.client.machines.daemon_connection import RemoteDaemonConnection
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.command_types.copy_values import INCOMING_REFS, Survey, SurveyQuestion
from sot_tui.git import runner
from sot_tui.git.merges import hooks
from sot_tui.git.merges.pending.offers import OFFERED_REFS
from sot_tui.servers import partial_clones, shallow_clones
lazy from sot_tui.client.command import Command
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.command_types.servers import SurveyFolder

_COMMIT = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
_GARBLED_TRANSFER = re.compile("protocol error|bad line length|bad band")


class Server:
    """A connection to one machine that the user has added. Use it in a `with` block. Failures raise RefusedError."""

    def __init__(self, home: CommHome, name: str, why_not_user: Callable[[], str] = lambda: "") -> None:
        """An engine has checked its caller already, so only a command passes `why_not_user`."""
        machine = stored.find_machine(stored.list_machines(home, os.environ), name)
        if machine is None:
            raise RefusedError(f"{name} is not one of your machines; `sot-tui machine add {name}` adds it")
        self.home = home
        self.name = machine.name
        self._machine = machine
        self._why_not_user = why_not_user
        self.engine = RemoteDaemonConnection(
            home, os.environ, machine, why_not_user, response_secs=runner.WRITE_TIMEOUT_S
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.engine.close()

    def ask[T](self, command: Command[T]) -> T:
        """Return the result of a command that changes nothing, and that can thus be repeated."""
        try:
            return self.engine.ask(command)
        except MachineUnreachable as error:
            raise RefusedError(f"{self.name} cannot be reached: {error.message}") from error

    def run[T](self, command: Command[T]) -> T:
        """Run a command that changes something, at most once, and return its result."""
        try:
            return self.engine.run(command)
        except RefusedError as error:
            names_machine = error.message.startswith(
                (self.name, f"what {self.name}", "the connection", "only a person")
            )
            raise RefusedError(error.message if names_machine else f"On {self.name}: {error.message}") from error

    def survey(self, question: SurveyQuestion) -> Survey:
        """Return the server's answer, in which every commit is a full id, and so is safe as an argument of git."""
        result = self.ask(SurveyFolder(question))
        if result.error:
            raise RefusedError(f"On {self.name}: {sanitize_line(result.error)}")
        survey = result.survey
        if survey is None:
            raise RefusedError(f"what {self.name} sent is not understood")
        offered = (survey.offer.old, survey.offer.new) if survey.offer else ()
        results = (task.result for task in survey.tasks if task.result)
        commits = (*survey.held_commits, *survey.shallow_commits, *offered, *results)
        if not (all(map(_COMMIT.fullmatch, commits)) and survey.folder.startswith("/")):
            raise RefusedError(f"what {self.name} sent is not understood")
        return survey

    def require_git(self) -> str:
        """Refuse with the cause unless ssh can run a git there that is new enough. Return the shell's greeting."""
        return git_access.require_git(self.home, os.environ, self._machine)

    def push(self, project: str, copy: str, commit: str) -> None:
        self._require_user()
        survey = self.survey(SurveyQuestion(copy))
        partial_clones.download_missing_objects(project, commit, survey)
        options = ("--no-verify", "--no-follow-tags", "--recurse-submodules=no", "--signed=no")
        address = ("--receive-pack=git receive-pack", f"{git_access.HOST}:{copy}")
        with shallow_clones.cut_history(project, survey.shallow_commits) as cut:
            self._transfer(project, "push", *options, *address, f"{commit}:{INCOMING_REFS}/{commit}", extra_env=cut)

    def fetch_offer(self, project: str, copy: str, commit: str, known: str) -> None:
        """Fetch an offered commit. The server is told only that we have the commit `known`, which we have sent it."""
        self._require_user()
        options = ("--no-tags", "--no-recurse-submodules", "--no-write-fetch-head", f"--negotiation-tip={known}")
        address = ("--upload-pack=git upload-pack", f"{git_access.HOST}:{copy}")
        self._transfer(project, "fetch", *options, *address, f"+{OFFERED_REFS}/{commit}:{INCOMING_REFS}/{commit}")

    def _require_user(self) -> None:
        if reason := self._why_not_user():
            raise RefusedError(f"only a person may do this, and not this process: {reason}")

    def _transfer(self, project: str, *args: str, extra_env: Mapping[str, str] | None = None) -> None:
        environ = git_access.build_transfer_environment(self.home, os.environ, self._machine)
        environ |= extra_env or {}
        settings = ("-c", "fetch.fsckObjects=true", "-c", "gc.auto=0", "-c", "maintenance.auto=false")
        options = (*hooks.list_options_without_hooks(project), *settings)
        result = runner.run_git(project, *options, *args, timeout=runner.WRITE_TIMEOUT_S, extra_env=environ)
        if result.ok:
            return
        greeting = self.require_git()
        reason = sanitize_line(result.error.removeprefix("fatal: "))
        if _GARBLED_TRANSFER.search(reason):
            example = f", which begin with “{greeting}”" if greeting else ""
            reason += f". Look for a background job that prints in {self.name}'s shell start-up files{example}"
        raise RefusedError(f"git could not {args[0]} the commits, and no branch has moved: {reason}")
