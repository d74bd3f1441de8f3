"""What the person set aside, kept under the state root: the dashboard's own file, no part of the comm home.

One JSON object: the path of a comm home, below it handles, below each the facts that its need had when it was set
aside (`fleet.state.Aside`). The file is replaced whole. One that cannot be read sets nothing aside, so that no need
stays hidden, and is never written over: what it holds may be the person's.
"""

from __future__ import annotations

from types import MappingProxyType

from sot_tui.base import paths
from sot_tui.base.errors import Unreadable
from sot_tui.base.json_file import JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.values import Aside

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

FILE_LIMIT = 1 << 22
"""Bytes of the file that are read; a mark has a hundred."""


class Marks(NamedTuple):
    """What is set aside in one comm home."""

    by_handle: Mapping[str, Aside]
    fault: str = ""
    """Why the file could not be read; empty when it was, or is not there."""


def read(home: Home, environ: Mapping[str, str]) -> Marks:
    """Return what the person set aside in this comm home."""
    try:
        said = _file(home, environ).load(lambda fields: fields.get(home.path), None)
    except Unreadable as error:
        return Marks(MappingProxyType({}), error.sentence)
    found = {handle: _mark(mark) for handle, mark in said.items()} if isinstance(said, dict) else {}
    return Marks(MappingProxyType({handle: mark for handle, mark in found.items() if mark is not None}))


def write(home: Home, environ: Mapping[str, str], by_handle: Mapping[str, Aside]) -> str:
    """Keep what is set aside in this comm home, whatever the file holds for another; return what went wrong, or ""."""
    file = _file(home, environ)
    try:
        whole: dict[str, object] = file.load(dict, {})
        whole[home.path] = {handle: mark._asdict() for handle, mark in by_handle.items()}
        file.save({of: marks for of, marks in whole.items() if marks})
    except Unreadable as error:
        return error.sentence
    return ""


def _file(home: Home, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(home.disk, paths.set_aside_file(environ), FILE_LIMIT)


def _mark(said: object) -> Aside | None:
    if not isinstance(said, dict):
        return None
    mark = Aside(said.get("state", ""), said.get("status_at", ""), said.get("unread", 0), said.get("oldest", ""))
    texts = (mark.state, mark.status_at, mark.oldest)
    return mark if all(isinstance(text, str) for text in texts) and type(mark.unread) is int else None
