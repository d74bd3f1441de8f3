"""`sot-tui find`: search past conversations, and print the results as they are found."""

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
  sot-tui find invoice --json      the same as JSON (docs/reference/json.md)
  sot-tui find invoice --limit 5   only the newest five
  sot-tui find --index             update the index now (searches do it when needed)

Usage: sot-tui find WORDS... [--json] [--limit N]
       sot-tui find --index

Searches what was said in all conversations of Claude Code and Codex on this machine, ignoring case.
To read, resume or fork one, press h in the dashboard.
"""
_AT_ONCE = 100
"""The first this many results are printed one by one, and the rest in batches of this size."""


def main(argv: list[str]) -> int:
    """Run the search. Exit codes: 0 (even with no results), 1 (index not written), 2 (usage)."""
    gc.enable()  # this runs longer than other verbs
    gc.set_threshold(100_000)
    args, archive = options.read(argv, USAGE), Archive(home_here(), os.environ)
    if argv == ["--index"]:
        say(f"{index.update(archive):,} files are indexed in {index.path_of(os.environ)}\n")
        return Exit.OK
    terms, limit = search.words_in(" ".join(args.words)), args.values.get("--limit", "9" * 9)
    error = (
        "--index takes no other arguments" if args.has("--index") else "" if terms else "say which words to look for"
    )
    if not (limit.isdecimal() and len(limit) <= 9 and int(limit)):
        error = "--limit needs a number from 1 to 999999999"
    if error := args.wrong or error:
        return misused(USAGE, f"sot-tui find: {error}")
    as_json, count, buffer = args.has("--json"), 0, ""
    for count, hit in enumerate(islice(search.hits(archive, terms, may_index=True), int(limit)), 1):
        if as_json:
            buffer += ('{"hits": [\n  ' if count == 1 else " ,") + jsonline.encode(_as_object(hit), indent=None)
        else:
            buffer += _as_text(hit)
        if count < _AT_ONCE or not count % _AT_ONCE:
            say(buffer)
            buffer = ""
    say(buffer)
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
