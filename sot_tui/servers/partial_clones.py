"""At home: downloads what a partial clone lacks of the commits that it sends. Raises SotError or OSError.

A copy has no remote from which it could fetch a missing object later, so it needs them all.
"""

from collections.abc import Sequence

from sot_tui.base.errors import RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.git import project as projects, runner
from sot_tui.servers import shallow_clones
lazy from sot_tui.command_types.copy_values import Survey

_FETCH_OBJECTS = (
    "-c", "fetch.negotiationAlgorithm=noop", "fetch", "--quiet", "--no-tags", "--no-write-fetch-head",
    "--no-recurse-submodules", "--no-auto-gc", "--filter=blob:none", "--stdin",
)  # fmt: skip
"""How git itself fetches missing objects. It moves no ref."""


def list_promisor_remotes(project: str) -> list[str]:
    """List the remotes from which the project fetches objects on demand. Only a partial clone has any."""
    remotes = []
    for key, value in projects.read_git_config(project):
        if key == "extensions.partialclone":
            remotes.append(value)
        elif key.startswith("remote.") and key.endswith(".promisor") and value != "false":
            remotes.append(key.removeprefix("remote.").removesuffix(".promisor"))
    return list(dict.fromkeys(remotes))


def list_missing_objects(project: str, commit: str, survey: Survey) -> list[str]:
    """List what the project lacks of `commit` and its history, except for the commits that the server has."""
    revisions = "".join((f"{commit}\n", *(f"^{known}\n" for known in survey.held_commits)))
    options = ("--objects", "--missing=print", "--quiet", "--ignore-missing", "--stdin")
    with shallow_clones.cut_history(project, survey.shallow_commits) as cut:
        listing = runner.run_git(
            project, "--no-replace-objects", "rev-list", *options,
            stdin_data=revisions.encode(), timeout=runner.WRITE_TIMEOUT_S, extra_env=cut,
        )  # fmt: skip
    if not listing.ok:
        raise RefusedError(listing.error)
    return [line[1:] for line in listing.out.decode().splitlines() if line.startswith("?")]


def download_missing_objects(project: str, commit: str, survey: Survey) -> None:
    """Do nothing in a full clone."""
    remotes = list_promisor_remotes(project)
    if not remotes:
        return
    missing = list_missing_objects(project, commit, survey)
    while missing:  # only a tree that has arrived tells which files are missing
        problem = _fetch_objects(project, remotes, missing)
        remaining = list_missing_objects(project, commit, survey)
        if remaining == missing:
            raise RefusedError(
                f"this partial clone lacks files of its history, which a server's copy needs, and {problem}"
            )
        missing = remaining


def _fetch_objects(project: str, remotes: Sequence[str], objects: Sequence[str]) -> str:
    """Ask each remote until one succeeds. Return what to tell the user if the objects are still missing."""
    request = "".join(f"{name}\n" for name in objects).encode()
    problems = []
    for remote in remotes:
        result = runner.run_git(
            project, *_FETCH_OBJECTS, "--", remote, stdin_data=request, timeout=runner.WRITE_TIMEOUT_S
        )
        if result.ok:
            return f"{remote} did not send them"
        problems.append(f"they cannot be downloaded from {remote}: {result.error.removeprefix('fatal: ')}")
    return sanitize_line(problems[0])
