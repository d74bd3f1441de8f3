"""Runs git's `post-checkout` hook confined, in a new worktree that starts with a sandboxed task's files."""

import os

from sot_tui.base import runner
from sot_tui.base.errors import SotError, describe_error
from sot_tui.git import project, repos
from sot_tui.git.confinement.commands import choose_rights
from sot_tui.git.merges import hooks
from sot_tui.git.runner import WRITE_TIMEOUT_S, read_git
from sot_tui.git.working_copy.environment import find_working_copy

_FAILED = "git's post-checkout hook failed"


def run_confined(main: str, top: str) -> list[str]:
    """Do what `git worktree add` does last, and return any warning."""

    def run(argv: tuple[str, ...], environ: dict[str, str]) -> int:
        return runner.run_program(argv, WRITE_TIMEOUT_S, env=environ, cwd=top).code

    try:
        head = read_git(top, "rev-parse", "HEAD")
        config = dict(project.read_git_config(main))
        installed = hooks.find_hooks(main, repos.find_common_git_folder(main), config, head, ("post-checkout",))
        copy = find_working_copy(top) if installed else None
        if copy is None:
            return []
        environ = copy.adapt_environment(os.environ)
        for hook in installed:
            argv = (*hook.argv, "0" * len(head), head, "1")  # from no commit, and for a whole branch
            if code := choose_rights(copy).run(argv, environ, run, is_setup=False):
                return [f"{_FAILED} (exit {code}); it is confined for a sandboxed task's work"]
    except (SotError, OSError) as error:
        return [f"{_FAILED}: {describe_error(error)}"]
    return []
