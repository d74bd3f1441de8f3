"""`sot-tui poll`: print unread messages, then advance the read cursor (VRB-10, FRM-03).

The batch is read once under the shared lock and printed after the lock is released. The cursor is computed from the
bytes read, and written only if all were printed. Agents truncate long output, so an agent gets one page at a time, and
the cursor advances only past that page.
"""

import os

from sot_tui.base import options, paths
from sot_tui.base.errors import ExitCode, UnreadableError
from sot_tui.base.text import format_message_for_stdout
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure, write_stdout
from sot_tui.comm import frames, inbox, poll_pages, registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.identity import operators
lazy from sot_tui.cli.shared import paged_poll
lazy from sot_tui.fleet import unopened_mail

USAGE = """\
Examples:
  sot-tui poll          show new messages and mark them as read
  sot-tui poll --all    the same without pages, for a script that an agent runs

Usage: sot-tui poll [--all]

Run by an agent, it prints at most 8,000 bytes and says how many messages remain unread. A larger message comes in
parts, one for each poll. People and scripts get everything at once.

Exit code 75 means that a message is being delivered right now; run it again.
"""
USAGE_ERROR_PREFIX = "comm-poll"


def main(argv: list[str]) -> int:
    """Run `sot-tui poll`: print this session's unread messages.

    Exit codes: 0, 1 (nothing read), 75 (the inbox is being written; try again).
    """
    args = options.parse_options(argv, USAGE)
    home = get_current_comm_home()
    caller = identify_caller(home)
    if caller.refusal:
        return report_failure(f"comm-poll: {caller.refusal}")
    if not caller.name:
        print_stderr(
            "comm-poll: this session is not joined, so it has no inbox; nothing was read. Join first: sot-tui join"
        )
        return ExitCode.FAILED
    if isinstance(caller.registry_snapshot, registry.RegistryReadFailed):
        return report_failure("FAILED: the registry could not be read; nothing was read")
    batch = inbox.read_unread_batch(home, caller.name)
    if isinstance(batch, inbox.InboxBusy):
        print_result(batch.message)
        return ExitCode.BUSY
    if isinstance(batch, inbox.InboxReadFailed):
        return report_failure(inbox.format_read_error(caller.name, batch))
    code = _print_messages(home, caller.name, batch, pages=not args.has_option("--all"))
    registry.update_last_seen(home, caller.name)
    return code


def _print_messages(home: CommHome, handle: str, batch: inbox.UnreadMessageBatch, *, pages: bool) -> ExitCode:
    """Print the messages, and advance the read cursor only past those that were fully written to stdout."""
    if batch.note:
        print_stderr(batch.note)
    if batch.warning:
        write_stdout(batch.warning + "\n")
    if not batch.lines:
        write_stdout("No messages.\n" if batch.missing else "No new messages.\n")
        return ExitCode.OK
    # A line that is not shown keeps an empty entry, so that a count of entries is also a count of inbox lines.
    messages = map(frames.format_message_for_poll, batch.lines)
    entries = [format_message_for_stdout(message.decode()).encode() if message else b"" for message in messages]
    max_bytes = poll_pages.PAGE_BYTES - sum(
        len(frames.encode_utf8(line)) + 1 for line in (batch.note, batch.warning) if line
    )
    if pages and not poll_pages.fits_on_page(b"".join(entries), max_bytes) and _is_run_by_agent(home):
        return _print_next_page_of_messages(home, handle, batch, entries, max_bytes)
    write_stdout(b"".join(entries) or b"No new messages.\n")
    if operators.is_operator_handle(home, handle):
        try:
            unopened_mail.record_messages_as_unopened(home, paths.tui_state_folder(os.environ), handle, batch)
        except UnreadableError as error:
            return report_failure(f"comm-poll: {error.message}; these messages stay unread")
    return _advance_read_cursor(home, handle, batch)


def _is_run_by_agent(home: CommHome) -> bool:
    return paged_poll.is_run_by_agent(home, os.environ)


def _print_next_page_of_messages(
    home: CommHome, handle: str, batch: inbox.UnreadMessageBatch, entries: list[bytes], max_bytes: int
) -> ExitCode:
    page = paged_poll.build_next_poll_page(home, os.environ, handle, batch.start, entries, max_bytes)
    write_stdout(page.text)
    if not paged_poll.save_read_position(home, os.environ, handle, batch.start, entries, page):
        return report_failure(
            f"comm-poll: {home.state_folder} cannot be written, so this part will show again; use poll --all > FILE"
        )
    return _advance_read_cursor(home, handle, batch.replace(lines=batch.lines[: page.entries]))


def _advance_read_cursor(home: CommHome, handle: str, batch: inbox.UnreadMessageBatch) -> ExitCode:
    moved = inbox.save_read_position(home, handle, batch)
    if isinstance(moved, inbox.ReadPositionNotSaved):
        return report_failure(moved.message)
    return ExitCode.OK
