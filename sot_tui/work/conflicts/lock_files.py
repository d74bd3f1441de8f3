"""Prepares a conflicting lock file for the project's own tool, and judges what the tool makes of it. No I/O."""

from __future__ import annotations

import re

_FORMATS = (
    ("\n[[package]]\n", "\n[[package]]\n", r"(?m)^(?:name|version|source) = .*"),
    ("\n__metadata:\n", "\n\n", "^.*"),
)
"""For TOML and for Yarn 2: what marks the format, what precedes each package, and the lines that identify one."""
_PIN = re.compile(r"\d\.\d|sha\d+[-:]|checksum")


def merge_package_tables(base: str, ours: str, theirs: str) -> str:
    """Merge a lock file package by package, if its tool reads no conflict markers. "" for another format.

    Where both sides changed a package, as with the project's own, the target's version is left for the tool to update.
    """
    layout = next((layout for mark, *layout in _FORMATS if mark in ours + theirs), None)
    if layout is None:
        return ""
    (_, old, _), (head, merged, tail), (_, branch, _) = (_split_tables(text, *layout) for text in (base, ours, theirs))
    for key in [*old, *branch]:
        if merged.get(key) == old.get(key):
            merged[key] = branch.get(key, "")
    return head + "".join(layout[0] + table for table in merged.values() if table) + tail


def _split_tables(text: str, separator: str, identity: str) -> tuple[str, dict[tuple[str, ...], str], str]:
    packages, metadata, tail = text.partition("\n[metadata]\n")
    head, *tables = packages.split(separator)
    return head, {tuple(re.findall(identity, table)): table for table in tables}, metadata + tail


def keeps_both_sides(base: str, ours: str, theirs: str, result: str) -> bool:
    """Return whether a regenerated lock file has every version that a side chose, and none that neither has."""
    old, target, branch, new = map(_list_pins, (base, ours, theirs, result))
    return (target | branch) - old <= new <= target | branch and not re.search(r"(?m)^(?:<{7}|>{7})", result)


def _list_pins(text: str) -> set[str]:
    return {line.strip().rstrip(",") for line in text.split("\n") if _PIN.search(line)}
