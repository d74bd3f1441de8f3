"""Stores why agents with unread mail have not been notified, so that `explain` can show it without the daemon.

The daemon writes one JSON object under the state root. It is keyed by mail folder path, then by address, and holds each
reason with its start time. A file that the daemon has not refreshed for a few of its checks is ignored as abandoned.
The file is informational only, and is not part of the mail folder.
"""

from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile, decode_intact_entries
from sot_tui.base.json_values import decode_stored_or_none, encode_value
from sot_tui.fleet.values.mail import MailNoticeFailure
lazy from sot_tui.comm.home import CommHome

FILE_LIMIT = 1 << 20
"""The maximum file size in bytes. One reason takes about 100."""
FRESH_SECS = 30.0
"""The age at which the file is ignored. The daemon rewrites it on every change and every ten seconds."""
REWRITE_SECS = 10.0
"""The interval between writes when nothing has changed."""


def read_mail_notice_failures(home: CommHome, environ: Mapping[str, str]) -> dict[str, MailNoticeFailure]:
    """Return why each agent has not been notified of its mail, by address. Empty if the file is missing or stale."""
    contents = JsonFile(home.disk, paths.mail_notice_failures_path(environ), FILE_LIMIT).read_fields_or_empty()
    written_at = decode_stored_or_none(float, contents.get("at"))
    if written_at is None or home.clock.now() - written_at > FRESH_SECS:
        return {}
    return decode_intact_entries(MailNoticeFailure, contents.get(home.path))


def write_mail_notice_failures(
    home: CommHome, environ: Mapping[str, str], by_handle: Mapping[str, MailNoticeFailure]
) -> None:
    """Store why each agent has not been notified of its unread mail. Raises UnreadableError."""
    contents = {"at": home.clock.now(), home.path: encode_value(by_handle)}
    JsonFile(home.disk, paths.mail_notice_failures_path(environ)).write_or_raise_user_error(contents)
