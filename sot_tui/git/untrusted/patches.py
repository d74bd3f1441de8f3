"""Builds the diff of a server's commits, in which nothing that the server has written can hide a change.

`diff-tree` runs neither an external diff nor textconv. But it takes a file for binary if an attribute says so, or if it
has a single NUL, with which a script still runs. Such files are compared again as text. Raises SotError.
"""

import re
from collections.abc import Collection

from sot_tui.git import changes, diff
from sot_tui.git.merges import inspection
from sot_tui.git.reviews.values import FileDiff
from sot_tui.git.runner import GitReader
from sot_tui.git.untrusted import trees
lazy from sot_tui.git.status import ChangedFile

_MAX_CHARS = 4_000_000
"""The length of all patches, which travel to the dashboard in one reply."""
_MAX_TEXT_BYTES = 1 << 20
_NOT_TEXT = re.compile(r"[\x00-\x08\x0e-\x1f\udc80-\udcff]")
_MAX_SHARE_NOT_TEXT = 0.1


def read_file_diffs(project: str, old: str, new: str, runnable: Collection[str]) -> tuple[FileDiff, ...]:
    """Return every changed file. Those in `runnable` come first, and are shown as text whatever they hold."""
    reader = GitReader(project)
    del reader.environ["GIT_ALLOW_PROTOCOL"]  # a partial clone may have to fetch the older versions
    files = changes.diff_trees(reader, old, new)
    patches = diff.read_patches(reader, old, new, files)
    sizes = trees.read_blob_sizes(project, (blob for file in files if file.added is None for blob in file.blobs))
    modes = {change.name: change for change in inspection.list_changed_paths(project, old, new)}
    entries = []
    chars_left = _MAX_CHARS
    for file in sorted(files, key=lambda file: file.path not in runnable):
        entry = FileDiff(file, patches[file.path])
        if file.added is None and max(sizes.get(blob, 0) for blob in file.blobs) <= _MAX_TEXT_BYTES:
            change = modes[file.path]
            as_text = _compare_as_text(reader, old, new, file.replace(note=_describe_mode(change)))
            if file.path in runnable or change.mode == trees.EXECUTABLE_MODE or _is_mostly_text(as_text):
                entry = as_text
        length = sum(map(len, entry.patches))
        if length > chars_left:
            entry = entry.replace(patches=())
        else:
            chars_left -= length
        entries.append(entry)
    return tuple(entries)


def _compare_as_text(reader: GitReader, old: str, new: str, file: ChangedFile) -> FileDiff:
    paths = [f":(literal){path}" for path in (file.path, file.old_path) if path]
    options = ("-r", "-M", "-U3", "--text", "--no-ext-diff", "--no-textconv")
    output = diff.decode_file_content(reader.read_output_bytes("diff-tree", *options, old, new, "--", *paths))
    bodies = (part.partition("\n@@ ")[2] for part in output.removesuffix("\n").split("\ndiff --git "))
    patches = tuple(f"@@ {body}\n" for body in bodies if body)
    text = "".join(patches)
    return FileDiff(file.replace(added=text.count("\n+"), removed=text.count("\n-")), patches)


def _describe_mode(change: inspection.ChangedPath) -> str:
    if change.mode == trees.LINK_MODE:
        return "link"
    is_new_program = change.mode == trees.EXECUTABLE_MODE and change.old_mode != change.mode
    return "mode +x" if is_new_program else ""


def _is_mostly_text(entry: FileDiff) -> bool:
    text = "".join(entry.patches)
    return len(_NOT_TEXT.findall(text)) <= len(text) * _MAX_SHARE_NOT_TEXT
