"""Lets git at home see where a copy's history ends. Raises SotError or OSError.

The copy of a shallow clone stays shallow when the project is deepened:

    A---B---C---M    The copy was sent B and C. Git assumes that it has A as well, and leaves that out of the push of M.
     `--D------'     With the history cut below B, it sends A, D and M.
"""

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from sot_tui.base.disk import Disk
from sot_tui.git import repos


def list_shallow_commits(folder: str) -> tuple[str, ...]:
    """List the commits whose parents a repository lacks."""
    listing = Disk().read_if_exists(f"{repos.find_common_git_folder(folder)}/shallow") or b""
    return tuple(listing.decode("ascii", "replace").split())


@contextmanager
def cut_history(project: str, commits: Sequence[str]) -> Iterator[dict[str, str]]:
    """Yield the variables with which git also ends the project's history at `commits`. The project is not changed."""
    if not commits:
        yield {}
        return
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:
        file.writelines(f"{commit}\n" for commit in {*list_shallow_commits(project), *commits})
        file.flush()
        yield {"GIT_SHALLOW_FILE": file.name}
