"""Prepares a conflicting lock file for the project's own tool, and judges what the tool makes of it. No I/O."""

from __future__ import annotations

import re

_PACKAGE = "\n[[package]]\n"
_PIN = re.compile(r"\d\.\d|sha\d+[-:]|checksum")


def merge_package_tables(base: str, ours: str, theirs: str) -> str:
    """Merge a TOML lock file package by package, because its tools read no conflict markers. "" for another format.

    Where both sides changed a package, as with the project's own, the target's version is left for the tool to update.
    """
    if _PACKAGE not in ours + theirs:
        return ""
    (_, old, _), (head, merged, tail), (_, branch, _) = map(_split_tables, (base, ours, theirs))
    for key in [*old, *branch]:
        if merged.get(key) == old.get(key):
            merged[key] = branch.get(key, "")
    return head + "".join(_PACKAGE + table for table in merged.values() if table) + tail


def _split_tables(text: str) -> tuple[str, dict[tuple[str, ...], str], str]:
    packages, metadata, tail = text.partition("\n[metadata]\n")
    head, *tables = packages.split(_PACKAGE)
    return head, {tuple(re.findall(r"(?m)^(?:name|version|source) = .*", t)): t for t in tables}, metadata + tail


def keeps_both_sides(base: str, ours: str, theirs: str, result: str) -> bool:
    """Return whether a regenerated lock file has every version that a side chose, and none that neither has."""
    old, target, branch, new = map(_list_pins, (base, ours, theirs, result))
    return (target | branch) - old <= new <= target | branch and not re.search(r"(?m)^(?:<{7}|>{7})", result)


def _list_pins(text: str) -> set[str]:
    return {line.strip().rstrip(",") for line in text.split("\n") if _PIN.search(line)}
