"""`sot-tui find`: the conversations in which some words were said, each printed as soon as it is found."""

from __future__ import annotations

import gc
import os
from itertools import islice

from sot_tui.base import jsonline, options
from sot_tui.base.clock import stamp
from sot_tui.base.errors import Exit
from sot_tui.base.text import visible
from sot_tui.comm.home import home_here
from sot_tui.history import index, search, wording
from sot_tui.history.files import Archive
from sot_tui.verbs.shared.console import misused, say, tell

USAGE = """\
Examples:
  sot-tui find retry backoff       conversations with both words in one message, newest first
  sot-tui find '"rate limit"'      the exact phrase
  sot-tui find invoice --json      the same as JSON (docs/json.md)
  sot-tui find invoice --limit 5   only the newest five
  sot-tui find --index             update the index now (searches do it when needed)

Usage: sot-tui find WORDS... [--json] [--limit N]
       sot-tui find --index

Searches what was said in all conversations of Claude Code and Codex on this machine, ignoring case.
To read, resume or fork one, press h in the dashboard.
"""
_AT_ONCE = 100
"""Hits that are printed one by one; further ones come in batches of as many."""


def main(argv: list[str]) -> int:
    """Print the hits; the exit code is 0 (also for none), 1 (the index was not written) or 2 (usage)."""
    gc.enable()  # this runs longer than other verbs
    gc.set_threshold(100_000)
    given, archive = options.read(argv, USAGE), Archive(home_here(), os.environ)
    if argv == ["--index"]:
        say(f"{index.update(archive):,} files are indexed in {index.path_of(os.environ)}\n")
        return Exit.OK
    words, limit = search.words_in(" ".join(given.words)), given.values.get("--limit", "9" * 9)
    wrong = (
        "--index takes no other arguments" if given.has("--index") else "" if words else "say which words to look for"
    )
    if not (limit.isdecimal() and len(limit) <= 9 and int(limit)):
        wrong = "--limit needs a number from 1 to 999999999"
    if wrong := given.wrong or wrong:
        return misused(USAGE, f"sot-tui find: {wrong}")
    as_json, count, held = given.has("--json"), 0, ""
    for count, hit in enumerate(islice(search.hits(archive, words, may_index=True), int(limit)), 1):
        if as_json:
            held += ('{"hits": [\n  ' if count == 1 else " ,") + jsonline.encode(_as_object(hit), indent=None)
        else:
            held += _as_text(hit)
        if count < _AT_ONCE or not count % _AT_ONCE:
            say(held)
            held = ""
    say(held)
    if as_json:
        skipped = [{"file": path, "why": why} for path, why in archive.skipped.items()]
        say('{"hits": [' * (not count) + f'], "skipped": {jsonline.encode(skipped).rstrip()}}}\n')
    elif not count:
        tell("sot-tui find: no conversation has a message with all of these words")
    if note := archive.note():
        tell(note)
    return Exit.OK


def _as_object(hit: search.Hit) -> dict[str, object]:
    return {
        **wording.identity(hit),
        "title": hit.title or None,
        "updated": stamp(hit.file.written),
        "role": hit.role,
        "at": stamp(hit.at) if hit.at else None,
        "text": hit.text,
    }


def _as_text(hit: search.Hit) -> str:
    head = f"{hit.file.id}  {wording.moment(hit.file.written)}  {hit.file.source.format.table.key}  {hit.folder}"
    return f"{visible(head)}\n    {wording.speaker(hit, hit.role)}, line {hit.line}: {visible(hit.text)}\n"
