"""Finds what must never leave this machine in a commit: our copies of the user's ignored files, and links into it.

Its functions raise SotError or OSError.
"""

import os
from collections.abc import Collection, Iterable, Sequence

from sot_tui.base import paths
from sot_tui.base.records import Record
from sot_tui.git import ignored_files, repos, runner
from sot_tui.git.untrusted import trees
from sot_tui.git.working_copy import disposable, question


class WrittenFile(Record):
    """A path that a commit or a tree adds or changes."""

    name: str
    mode: str
    id: str
    is_new: bool


class PrivateFile(Record):
    name: str
    cause: str
    """What the file is, such as `a link to /home/me/shop/node_modules`."""


def find_private_files(source: str, checkout: str, onto: str, files: Sequence[WrittenFile]) -> tuple[PrivateFile, ...]:
    """Return those of the `files` from the worktree `source` that must not land on `onto`. `checkout` is the user's."""
    return tuple(
        dict.fromkeys((*_find_copies(source, checkout, onto, files), *_find_outside_links(source, onto, files)))
    )


def find_private_files_in_commits(
    source: str, checkout: str, onto: str, commits: Iterable[str]
) -> tuple[PrivateFile, ...]:
    """As `find_private_files`, for all that these commits write. A merge writes what none of its parents has."""
    options = ("--stdin", "-r", "-z", "-c", "--raw", "--root", "--no-abbrev", "--no-commit-id")
    stdin = "".join(f"{commit}\n" for commit in commits).encode()
    fields = runner.read_git(source, "diff-tree", *options, stdin_data=stdin).split("\0")
    files = []
    for record, name in zip(fields[::2], fields[1::2], strict=False):
        # The record has one colon for each parent. Then come the modes, the ids and the statuses, parents first.
        parents = record.count(":")
        words = record.lstrip(":").split()
        is_new = set(words[-1]) == {"A"}
        files.append(WrittenFile(name, words[parents], words[-2], is_new))
    return find_private_files(source, checkout, onto, files)


def _find_copies(source: str, checkout: str, onto: str, files: Sequence[WrittenFile]) -> list[PrivateFile]:
    """`.gitignore` is not asked, since the work may have changed it."""
    copied = disposable.list_copied_names(repos.find_git_folder(source))
    new_names = [file.name for file in files if file.is_new]
    # The worktree's record lacks a file that its agent has copied itself, or that came with another task's commits.
    if source != checkout and any(os.path.lexists(f"{checkout}/{name}") for name in set(new_names) - copied):
        copied.update(ignored_files.list_files_to_copy(checkout, ignored_files.list_copy_patterns(checkout)))
    found = [PrivateFile(name, "a copy of your ignored file") for name in new_names if name in copied]
    originals = _hash_local_settings(checkout, copied)
    renamed = [file for file in files if file.id in originals and file.name not in copied]
    if renamed:
        # A `.env` that is still the same as the tracked `.env.example` holds nothing private.
        public = _list_object_ids(source, onto)
        found += [
            PrivateFile(file.name, f"a copy of your {originals[file.id]}") for file in renamed if file.id not in public
        ]
    return found


def _hash_local_settings(checkout: str, names: Collection[str]) -> dict[str, str]:
    """Return the names of the files such as `.env`, by the ids that git would give their contents."""
    settings = [name for name in sorted(names) if question.is_local_settings_file(name)]
    filled = [
        name for name in settings if os.path.isfile(f"{checkout}/{name}") and os.path.getsize(f"{checkout}/{name}")
    ]
    ids = runner.read_git(checkout, "hash-object", "--", *filled).split() if filled else []
    return dict(zip(ids, filled, strict=True))


def _find_outside_links(source: str, onto: str, files: Sequence[WrittenFile]) -> list[PrivateFile]:
    links = [file for file in files if file.mode == trees.LINK_MODE]
    if not links:
        return []
    texts = trees.read_blobs(source, (link.id for link in links))
    places = {link: os.fsdecode(texts[link.id]) for link in links}
    outside = {link: place for link, place in places.items() if _leads_to_this_machine(link.name, place)}
    public = _list_object_ids(source, onto) if outside else set()
    return [
        PrivateFile(link.name, f"a link to {place}, outside the repository")
        for link, place in outside.items()
        if not (os.path.isabs(place) and link.id in public)  # the project's own link has only been moved
    ]


def _leads_to_this_machine(link: str, place: str) -> bool:
    """A project may track a link to `/dev/null`, or to a path that exists only in its container."""
    path = os.path.normpath(os.path.join(os.path.dirname(link), place))
    if not os.path.isabs(path):
        return path.split("/")[0] == ".."
    if paths.is_inside(path, os.path.expanduser("~")):
        return True
    return os.path.lexists(path) and os.path.dirname(path) != "/dev"


def _list_object_ids(folder: str, commit: str) -> set[str]:
    return {entry.id for entry in trees.list_entries(folder, commit)}
