"""Recognizes lock files and generated files, which a code review shows collapsed by default."""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work.git import join_with_nul

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.work.timed_process import GitReader

LOCK_FILE, GENERATED = "lock file", "generated"
_LOCK_NAMES = frozenset(
    {"package-lock.json", "npm-shrinkwrap.json", "pnpm-lock.yaml", "packages.lock.json", "go.sum", "go.work.sum",
     "Package.resolved", "Manifest.toml", ".terraform.lock.hcl", "conda-lock.yml", "pylock.toml"}
)  # fmt: skip
_LOCK_SUFFIXES = (".lock", ".lockb", ".lockfile")
_GENERATED_SUFFIXES = (
    ".min.js", ".min.css", ".js.map", ".css.map", ".pb.go", ".pb.cc", ".pb.h", "_pb2.py", "_pb2.pyi", "_pb2_grpc.py",
    ".g.dart", ".freezed.dart", ".designer.cs", ".Designer.cs",
)  # fmt: skip
_ATTRIBUTES = ("linguist-generated", "gitlab-generated")
"""The attributes by which GitHub and GitLab fold a file's diff."""


def classify_generated_files(reader: GitReader, paths: Sequence[str]) -> dict[str, str]:
    """Map each lock file or generated file among the paths to `LOCK_FILE` or `GENERATED`.

    `.gitattributes` takes priority over a file's name. Raises UnreadableError if git fails.
    """
    if not paths:
        return {}
    output = reader.read_output_bytes("check-attr", "-z", "--stdin", *_ATTRIBUTES, stdin=join_with_nul(paths))
    fields = os.fsdecode(output).split("\0")
    declared = {
        path: value not in {"unset", "false"}
        for path, value in zip(fields[::3], fields[2::3], strict=False)
        if value != "unspecified"
    }
    kinds = {}
    for path in paths:
        name = os.path.basename(path)
        kind = _classify_generated_file_by_name(name)
        if declared.get(path, bool(kind)) and name != ".gitattributes":  # it must not be able to hide its own change
            kinds[path] = kind or GENERATED
    return kinds


def _classify_generated_file_by_name(name: str) -> str:
    if name in _LOCK_NAMES or name.endswith(_LOCK_SUFFIXES):
        return LOCK_FILE
    return GENERATED if name.endswith(_GENERATED_SUFFIXES) else ""
