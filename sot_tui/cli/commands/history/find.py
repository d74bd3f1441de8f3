"""`sot-tui find`: search past conversations, and print the results as they are found."""

import gc
import os
from itertools import islice

from sot_tui.agents.transcripts import text_search
from sot_tui.base import clock, jsonline, options
from sot_tui.base.errors import ExitCode
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import print_stderr, write_stdout
from sot_tui.comm.home import get_current_comm_home
from sot_tui.history import index, search
from sot_tui.history.files import TranscriptArchive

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
_BATCH_SIZE = 100
"""The first this many results are printed one by one, and the rest in batches of this size."""


def main(argv: list[str]) -> int:
    """Run `sot-tui find`: search past conversations.

    Exit codes: 0 (even with no results), 1 (the search index could not be written), 2 (usage).
    """
    gc.enable()  # this runs longer than other commands
    gc.set_threshold(100_000)
    args = options.parse_args(argv, USAGE)
    archive = TranscriptArchive(get_current_comm_home(), os.environ)
    if argv == ["--index"]:
        write_stdout(f"{index.update_index(archive):,} files are indexed in {index.index_path(os.environ)}\n")
        return ExitCode.OK
    terms = text_search.parse_query(" ".join(args.positionals))
    limit = args.values_by_option_name.get("--limit", "999999999")
    error = _find_usage_error(args, limit, has_terms=bool(terms))
    if error:
        raise options.CommandLineError(error)
    as_json = args.has_option("--json")
    count = 0
    buffer = ""
    for count, hit in enumerate(islice(search.search_conversations(archive, terms, may_index=True), int(limit)), 1):
        if as_json:
            buffer += '{"hits": [\n  ' if count == 1 else " ,"
            buffer += jsonline.encode_strict_json(_search_hit_as_json(hit), indent=None)
        else:
            buffer += _format_search_hit(hit)
        if count < _BATCH_SIZE or count % _BATCH_SIZE == 0:
            write_stdout(buffer)
            buffer = ""
    write_stdout(buffer)
    if as_json:
        skipped = [{"file": path, "why": why} for path, why in archive.skipped.items()]
        opening = "" if count else '{"hits": ['  # otherwise the first hit has opened the document
        write_stdout(f'{opening}], "skipped": {jsonline.encode_strict_json(skipped).rstrip()}}}\n')
    elif not count:
        print_stderr("sot-tui find: no conversation has a message with all of these words")
    note = archive.describe_skipped_files()
    if note:
        print_stderr(note)
    return ExitCode.OK


def _find_usage_error(args: options.ParsedArgs, limit: str, *, has_terms: bool) -> str:
    if not (limit.isdecimal() and len(limit) <= 9 and int(limit)):
        return "--limit needs a number from 1 to 999999999"
    if args.has_option("--index"):
        return "--index takes no other arguments"
    return "" if has_terms else "say which words to look for"


def _search_hit_as_json(hit: search.ConversationHit) -> dict[str, object]:
    return {
        **search.serialize_search_hit_location(hit),
        "title": hit.title or None,
        "updated": clock.format_timestamp(hit.file.modified_at),
        "role": hit.role,
        "at": clock.format_timestamp(hit.at) if hit.at else None,
        "text": hit.text,
    }


def _format_search_hit(hit: search.ConversationHit) -> str:
    head = f"{hit.file.id}  {clock.format_time(hit.file.modified_at)}  {hit.file.source.format.table.key}  {hit.folder}"
    return (
        f"{sanitize_line(head)}\n    {search.get_message_author_name(hit, hit.role)}, line {hit.line}: "
        f"{sanitize_line(hit.text)}\n"
    )
