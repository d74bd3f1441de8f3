"""Filters for the two things that a program may pass to the user's own terminal: links (OSC 8) and copies (OSC 52).

Both are untrusted, so the capsule filters what it takes in and the dashboard filters again what it sends out.
"""

from __future__ import annotations

import binascii
import os
import re

LINK_LIMIT = 2083
"""Characters of an address, as in VTE and iTerm2."""
COPY_LIMIT = 1 << 19
"""Characters of a copy's payload: about 390 kB of text, which fits into one line of a capsule's socket."""

_CONTROLS = re.compile(r"[\x00-\x1f\x7f-\x9f]")
_NEEDS_ESCAPE = re.compile(r'[^!-~]|["<>\\`]')
_WEB = re.compile(r"https?://[^/?#@]+(?:[/?#].*)?|mailto:.+", re.IGNORECASE)
"""No user name before the host: `https://github.com@example.org` misleads."""
_FILE = re.compile(r"file://([^/]*)/(?!/|%2f|%5c).*", re.IGNORECASE)
_UNSAFE_IN_COPY = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


def safe_link(address: str) -> str:
    """Return a web, mail or local file address as printable ASCII, and an empty string for any other."""
    if len(address) > LINK_LIMIT or _CONTROLS.search(address):
        return ""
    address = _NEEDS_ESCAPE.sub(_percent_encode, address)
    file = _FILE.fullmatch(address)
    is_allowed = file[1] in {"", "localhost", os.uname().nodename} if file else _WEB.fullmatch(address)
    return address if is_allowed and len(address) <= LINK_LIMIT else ""


def _percent_encode(match: re.Match[str]) -> str:
    return "".join([f"%{byte:02X}" for byte in match[0].encode("utf-8", "replace")])


def copy_payload(arguments: str) -> str:
    """Return the base64 of an OSC 52 that writes the clipboard; empty for a query, a clear or another selection."""
    selections, _, payload = arguments.partition(";")
    is_clipboard = not selections or "c" in selections or "s" in selections
    return payload if is_clipboard and copied_text(payload) else ""


def copied_text(payload: str) -> str:
    """Decode a copy, and drop the control characters that could act when it is pasted. Empty if it is invalid."""
    if len(payload) > COPY_LIMIT:
        return ""
    try:
        data = binascii.a2b_base64(payload + "=" * (-len(payload) % 4), strict_mode=True)
    except ValueError:
        return ""
    return _UNSAFE_IN_COPY.sub("", data.decode("utf-8", "replace"))
