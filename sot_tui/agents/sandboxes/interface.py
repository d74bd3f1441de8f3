"""The interface that each agent's sandbox implements (docs/internals/sandboxes.md).

That a task is sandboxed is stored only in its agent's arguments. They confine the agent by themselves, so the sandbox
survives a restart and a change of release. Each start adds the arguments that depend on the agent's folder. No sandbox
may give access to the control socket or the message folder.
"""

import os
from collections.abc import Mapping, Sequence

from sot_tui.agents import arguments
from sot_tui.base import runner
from sot_tui.base.errors import RefusedError, describe_error
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
lazy from sot_tui.agents.definition import AgentDefinition, Argv

SANDBOX_VARIABLE = "SOT_TUI_SANDBOX"
"""Set for an agent that runs in its sandbox, so that nobody is asked on its behalf."""
_TRIAL_SECS = 30.0


class SandboxSite(Record):
    """Where an agent is about to start."""

    root: str
    """The top of its checkout."""
    cwd: str
    git_folders: tuple[str, ...] = ()
    """The folders outside the checkout that `git commit` writes to, beginning with the worktree's own.

    Empty unless sot-tui made the worktree.
    """
    cache: str | None = None
    """A folder for its tools. The folder above it is ours, and the agent cannot write there."""
    branch: str = ""
    """The only branch that it may move, if it has `git_folders`."""

    @property
    def common_git_folder(self) -> str:
        """The git folder that all worktrees share. Only a site with `git_folders` has one."""
        return os.path.dirname(os.path.dirname(self.git_folders[0]))


class AgentSandbox:
    """Turns one agent's built-in sandbox on and off, by editing the agent's command-line arguments."""

    table: AgentDefinition
    mode: Argv
    """The permission mode, which a resumed conversation restores by itself."""
    settings: Argv
    """The arguments for every start. They also show that the sandbox was chosen."""
    conflicts: str
    """The options that would undo the sandbox, or that it would undo."""
    advice: str
    """What a task's briefing says about it."""
    way_out: str
    """What the user can do if the project's check fails only in this sandbox."""

    def apply(self, argv: Sequence[str], unremovable: Sequence[str] = ()) -> Argv:
        """Return the arguments with the sandbox in place of their own mode. Raises RefusedError.

        `unremovable` are those that the agent gets anyway, as from the user's shell function.
        """
        own = self.remove_all(argv)
        for argument in (*self._parse(unremovable), *self._parse(own)):
            if argument.matches_any_option(self.conflicts):
                raise RefusedError(f"it cannot be combined with the option {argument.option}")
        options, positional = arguments.split_at_double_dash(own)
        # Ours come last, because the last value of a setting counts.
        return (*options, *self.settings, *self.mode, *positional)

    def is_in(self, argv: Sequence[str]) -> bool:
        return self.remove_settings(argv) != tuple(argv)

    def remove_all(self, argv: Sequence[str]) -> Argv:
        """Return the arguments without the sandbox, and without any permission mode."""
        return arguments.strip_permission_mode(self.table, self.remove_settings(argv))

    def remove_settings(self, argv: Sequence[str]) -> Argv:
        count = len(self.settings)
        for start in range(len(argv)):
            if tuple(argv[start : start + count]) == self.settings:
                return (*argv[:start], *argv[start + count :])
        return tuple(argv)

    def complete(self, setup: Argv, site: SandboxSite, environ: Mapping[str, str]) -> Argv:
        """Return `setup`, extended with the sandbox settings that depend on `site`, such as its writable folders.

        `setup` are the arguments that sot-tui appends at each start.
        """
        raise NotImplementedError

    def prepare(self, site: SandboxSite, environ: Mapping[str, str]) -> None:
        """Prepare the file system before the agent starts in `site`. Raises OSError."""

    def try_out(self, program: str, environ: Mapping[str, str], project: str) -> None:
        """Raise RefusedError with the cause unless the sandbox works on this machine. No model is asked."""
        raise NotImplementedError

    def _parse(self, argv: Sequence[str]) -> list[arguments.CliArgument]:
        return arguments.parse_arguments(self.table, argv)


def run_trial(argv: Sequence[str], environ: Mapping[str, str], cwd: str = "/") -> str:
    """Run a step of `try_out` and return its output. Raises RefusedError with the last line of its errors."""
    try:
        result = runner.run_program(argv, _TRIAL_SECS, env=environ, cwd=cwd)
    except OSError as error:
        raise RefusedError(describe_error(error)) from error
    if result.code:
        last_line = result.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise RefusedError(sanitize_line(last_line, 200) or f"its trial ended with exit code {result.code}")
    return result.stdout.decode(errors="replace")
