"""Sanitizes what a program may pass to the user's real terminal: links (OSC 8) and clipboard writes (OSC 52).

Both are untrusted, so they are filtered twice: by the process that hosts the program's terminal, and again by the
dashboard.
"""

import binascii
import os
import re

LINK_LIMIT = 2083
"""Maximum characters of a URL, as in VTE and iTerm2."""
COPY_LIMIT = 1 << 19
"""Maximum base64 characters of a clipboard write: about 390 kB of text, which fits in one capsule socket line."""

_CONTROLS = re.compile(r"[\x00-\x1f\x7f-\x9f]")
_NEEDS_ESCAPE = re.compile(r'[^!-~]|["<>\\`]')
"""A character that must be percent-encoded in a link, such as a space, `<` or `é`."""
_WEB_URL = re.compile(r"https?://[^/?#@]+(?:[/?#].*)?|mailto:.+", re.IGNORECASE)
"""Rejects a user name before the host, because `https://github.com@example.org` is misleading."""
_FILE_URL = re.compile(r"file://([^/]*)/(?!/|%2f|%5c).*", re.IGNORECASE)
"""Captures the host of a URL such as `file://laptop/home/notes.md`. The path must not start with two slashes."""
_UNSAFE_IN_COPY = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
"""A control character other than tab and newline."""


def sanitize_link(address: str) -> str:
    """Return a web, mail or local file URL as printable ASCII, or "" for any other URL."""
    if len(address) > LINK_LIMIT or _CONTROLS.search(address):
        return ""
    address = _NEEDS_ESCAPE.sub(_percent_encode, address)
    file = _FILE_URL.fullmatch(address)
    is_allowed = file[1] in {"", "localhost", os.uname().nodename} if file else _WEB_URL.fullmatch(address)
    # Escaping may have made it longer.
    return address if is_allowed and len(address) <= LINK_LIMIT else ""


def _percent_encode(match: re.Match[str]) -> str:
    return "".join([f"%{byte:02X}" for byte in match[0].encode("utf-8", "replace")])


def parse_clipboard_write(arguments: str) -> str:
    """Return the base64 payload of an OSC 52 sequence that writes text to the clipboard.

    Returns "" if the sequence reads or clears the clipboard, or targets something else, such as the primary selection.
    """
    selections, _, payload = arguments.partition(";")
    is_clipboard = not selections or "c" in selections or "s" in selections
    return payload if is_clipboard and decode_clipboard_text(payload) else ""


def decode_clipboard_text(payload: str) -> str:
    """Decode an OSC 52 payload, dropping control characters that could act when pasted. Return "" if it is invalid."""
    if len(payload) > COPY_LIMIT:
        return ""
    try:
        data = binascii.a2b_base64(payload + "=" * (-len(payload) % 4), strict_mode=True)
    except ValueError:
        return ""
    return _UNSAFE_IN_COPY.sub("", data.decode("utf-8", "replace"))
