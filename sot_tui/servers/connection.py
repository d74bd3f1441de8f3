"""At home: asks a server's engine, and moves commits with git, both over the ssh connection that we have.

Home starts every transfer. Git runs no hook, gives the server no ref of ours, and checks the objects that it fetches.
"""

from __future__ import annotations

import os
import re
import shlex

from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base import runner
from sot_tui.base.errors import RefusedError
from sot_tui.base.git.offers import OFFERED_REFS
from sot_tui.base.json_values import JsonDecodingError, decode_value, encode_value
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line
from sot_tui.servers.values import INCOMING_REFS, Survey
from sot_tui.wire.machines import ssh, stored
from sot_tui.wire.machines.daemon_connection import RemoteDaemonConnection
from sot_tui.wire.machines.status import MachineUnreachable
from sot_tui.work import git
from sot_tui.work.merges import hooks

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Self

    from sot_tui.comm.home import CommHome
    from sot_tui.servers.values import SurveyQuestion

_COMMIT = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
_PROBE_SECS = 30.0
_GIT_HOST = "sot-tui-server"
"""Stands for the machine in git's address. Our own ssh command knows the real one."""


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
        self.engine = RemoteDaemonConnection(home, os.environ, machine, why_not_user, response_secs=git.WRITE_TIMEOUT_S)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.engine.close()

    def ask(self, command: str, /, **fields: object) -> object:
        """Return the result of a command that changes nothing, and that can thus be repeated."""
        try:
            reply = self.engine.send_request("tui.do", command=command, fields=encode_value(fields))
        except MachineUnreachable as error:
            raise RefusedError(f"{self.name} cannot be reached: {error.message}") from error
        return reply.get("outcome")

    def run(self, command: str, /, **fields: object) -> object:
        """Run a command that changes something, at most once, and return its result."""
        try:
            return self.engine.run_command(command, **encode_value(fields))
        except RefusedError as error:
            names_machine = error.message.startswith((self.name, "the connection", "only a person"))
            raise RefusedError(error.message if names_machine else f"On {self.name}: {error.message}") from error

    def survey(self, question: SurveyQuestion) -> Survey:
        """Return the server's answer, in which every commit is a full id, and so is safe as an argument of git."""
        outcome = self.ask("survey_folder", question=question)
        if error := get_nested_value(outcome, "fault"):
            raise RefusedError(f"On {self.name}: {sanitize_line(str(error))}")
        try:
            survey: Survey = decode_value(Survey, get_nested_value(outcome, "survey"), lenient=True)
        except JsonDecodingError as error:
            raise RefusedError(f"what {self.name} sent is not understood: {error}") from error
        offered = (survey.offer.old, survey.offer.new) if survey.offer else ()
        commits = (*survey.commits, *offered, *(task.result for task in survey.tasks if task.result))
        if not (all(map(_COMMIT.fullmatch, commits)) and survey.folder.startswith("/")):
            raise RefusedError(f"what {self.name} sent is not understood")
        return survey

    def require_git(self) -> None:
        """Refuse with the cause unless ssh can run git there."""
        argv = ssh.build_ssh_command(self.home, os.environ, self._machine, "git --version")
        try:
            probe = runner.run_program(argv, _PROBE_SECS)
        except OSError as error:
            raise RefusedError(f"{self.name} cannot be reached: {error.strerror or error}") from error
        if ssh.RESTRICTED_KEY.encode() in probe.stderr:
            raise RefusedError(
                f"your ssh key for {self.name} may run only `sot-tui machine serve`, "
                "and sending a project needs a key that may also run git"
            )
        if probe.code == ssh.NOT_FOUND:
            raise RefusedError(f"{self.name} has no git on the PATH that ssh gives it")
        if probe.code:
            reason = ssh.build_ssh_exit_error(self._machine, probe.code, probe.stderr).message
            raise RefusedError(f"{self.name} cannot be reached: {reason}")

    def push(self, project: str, copy: str, commit: str) -> None:
        options = ("--no-verify", "--no-follow-tags", "--recurse-submodules=no", "--signed=no")
        self._transfer(project, "push", *options, f"{_GIT_HOST}:{copy}", f"{commit}:{INCOMING_REFS}/{commit}")

    def fetch_offer(self, project: str, copy: str, commit: str, known: str) -> None:
        """Fetch an offered commit. The server is told only that we have the commit `known`, which we have sent it."""
        options = ("--no-tags", "--no-recurse-submodules", "--no-write-fetch-head", f"--negotiation-tip={known}")
        refspec = f"+{OFFERED_REFS}/{commit}:{INCOMING_REFS}/{commit}"
        self._transfer(project, "fetch", *options, f"{_GIT_HOST}:{copy}", refspec)

    def _transfer(self, project: str, *args: str) -> None:
        if reason := self._why_not_user():
            raise RefusedError(f"only a person may do this, and not this process: {reason}")
        *argv, _ = ssh.build_ssh_command(self.home, os.environ, self._machine, "")
        # Git appends the host and the command to run there.
        environ = {"GIT_SSH_COMMAND": f'run() {{ exec {shlex.join(argv)} "$2"; }}; run', "GIT_SSH_VARIANT": "simple"}
        settings = ("-c", "fetch.fsckObjects=true", "-c", "gc.auto=0", "-c", "maintenance.auto=false")
        options = (*hooks.list_options_without_hooks(project), *settings)
        result = git.run(project, *options, *args, timeout=git.WRITE_TIMEOUT_S, extra_env=environ)
        if not result.ok:
            self.require_git()
            reason = sanitize_line(result.error.removeprefix("fatal: "))
            raise RefusedError(f"git could not {args[0]} the commits, and no branch has moved: {reason}")
