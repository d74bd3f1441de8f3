"""Validates and derives agent addresses, host names and workspace slugs.

An agent's address names its repository, not its task (NAM-01). It has the form `<base>-<host>`, with letter case
preserved (NAM-03). `<base>` is the project folder's name, limited to 20 characters of `[A-Za-z0-9._-]` (NAM-04).
`<host>` is the machine's name, limited to 12 characters. If the machine's name had to be changed to fit, a six-digit
hash of the original is appended (NAM-05).
"""

import os
from collections.abc import Mapping
lazy import hashlib
lazy import json

from sot_tui.base import machine_name, user_input
from sot_tui.base.errors import RefusedError, UsageError
lazy from sot_tui.base.process_proof import ProcessInfoProvider

BASE_LIMIT = 20
"""Maximum characters of a project or parent folder's name in a derived handle (NAM-04)."""
HOST_LIMIT = 12
"""Maximum characters of the host name in a derived handle (NAM-05)."""
HANDLE_LIMIT = 64
"""Maximum bytes of a handle."""

NOTICE_SENDER = "sot-tui+noreply"
"""The sender of what sot-tui itself says. It is no valid handle, so nobody can join under it or write to it."""

TIERS = (1, 2, 3)
"""The tiers of a derived handle, in the order in which they are tried (NAM-06)."""
HASH_DIGITS = 6
"""Hex digits of SHA-256 used to distinguish names (NAM-05, NAM-06). The shell client uses the same hash."""

_HANDLE_CHARS = frozenset("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-")
_SLUG_CHARS = frozenset("abcdefghijklmnopqrstuvwxyz0123456789_-")


def is_valid_handle(name: object) -> bool:
    """Return whether `name` is a valid handle: 1 to 64 bytes of `[A-Za-z0-9._-]`."""
    return isinstance(name, str) and 0 < len(name) <= HANDLE_LIMIT and _HANDLE_CHARS.issuperset(name)


def is_file_safe_handle(name: str) -> bool:
    """Return whether `name` is a valid handle that can also be a file name, which rules out `.` and `..`."""
    return is_valid_handle(name) and name not in {".", ".."}


def format_invalid_handle_error(text: str) -> str:
    """Return the error message for an invalid handle (RES-03), with the text quoted and escaped."""
    if text == NOTICE_SENDER:
        return "that is sot-tui itself, which only sends notices; to reach the user, write to @operator"
    return f"not a handle: {json.dumps(text, ensure_ascii=False)}"


def get_configured_host_name(environ: Mapping[str, str], procs: ProcessInfoProvider) -> str:
    """Return this machine's declared host name: `$SOT_SELF_HOST` as written, or the stored machine name in lower case.

    Raises UsageError if the variable cannot be part of a file name, and RefusedError if the machine has no name.
    """
    configured = environ.get("SOT_SELF_HOST", "")
    if configured:
        if not _is_valid_in_file_name(configured):
            raise UsageError(f"SOT_SELF_HOST={configured!r} cannot be part of a file's name")
        return configured
    name = machine_name.get_stable_machine_name(environ, procs).lower()
    if not name:
        raise RefusedError("this machine has no host name, so no declared host; set SOT_SELF_HOST")
    return name


def get_case_preserved_host_name(environ: Mapping[str, str], procs: ProcessInfoProvider) -> str:
    """Return the machine's short name in its original letter case.

    It is used in agents' addresses, and in the names of old-style session identity files.
    """
    return environ.get("SOT_COMM_TEST_HOST", "") or machine_name.get_stable_machine_name(environ, procs)


def sanitize_name_for_handle(name: str, limit: int) -> str:
    """Restrict `name` to the characters allowed in an address, and truncate it to `limit`.

    Each run of other characters becomes one dash, except at the ends. An empty result becomes `x`.
    """
    chars: list[str] = []
    for char in name:
        mapped = char if char in _HANDLE_CHARS else "-"
        if mapped != "-" or (chars and chars[-1] != "-"):
            chars.append(mapped)
    return "".join(chars)[:limit].rstrip("-") or "x"


def short_name_hash(text: str) -> str:
    """Return the first six hex digits of the SHA-256 of a name or path."""
    return hashlib.sha256(os.fsencode(text)).hexdigest()[:HASH_DIGITS]


def build_handle_host_suffix(host: str) -> str:
    """Return the host part of an agent's address: the sanitized host name, plus a hash if sanitizing changed it."""
    sanitized = sanitize_name_for_handle(host, HOST_LIMIT)
    return sanitized if sanitized == host else f"{sanitized}-{short_name_hash(host)}"


def derive_handle_base(folder_name: str) -> str:
    """Return the part of an address that names a folder.

    Of a worktree's `<repo>-wt-<name>`, each part is cut by itself. A long `<repo>` would otherwise leave nothing of
    the name, and give the worktree the address of its project or of a sibling.
    """
    repo, infix, name = folder_name.partition("-wt-")
    if repo and name and len(folder_name) > BASE_LIMIT:
        return sanitize_name_for_handle(repo, BASE_LIMIT) + infix + sanitize_name_for_handle(name, BASE_LIMIT)
    return sanitize_name_for_handle(folder_name, BASE_LIMIT)


def derive_handle(root: str, host: str, tier: int) -> str:
    """Build the address for an agent in the project at `root` on the machine named `host`.

    `tier` selects the form, and the caller tries the next tier if another project has the address. Tier 1 is
    `<base>-<host>`, where `<base>` comes from the project folder's name. Tier 2 is `<base>-<parentdir>-<host>`. Tier 3
    is `<base>-<hash6>-<host>`, with a hash of the root's full path (NAM-06).
    """
    if tier == 1:
        return f"{derive_handle_base(os.path.basename(root))}-{build_handle_host_suffix(host)}"
    base = sanitize_name_for_handle(os.path.basename(root), BASE_LIMIT)
    qualifier = (
        sanitize_name_for_handle(os.path.basename(os.path.dirname(root)), BASE_LIMIT)
        if tier == 2
        else short_name_hash(root)
    )
    return f"{base}-{qualifier}-{build_handle_host_suffix(host)}"


def resolve_users_own_handle(host: str, configured: str) -> str:
    """Return the user's own address: the `configured` one, or `operator-<host>` by default.

    Raises RefusedError if the configured value is not a valid handle.
    """
    handle = user_input.parse_handle(configured) or f"operator-{build_handle_host_suffix(host)}"
    if not is_file_safe_handle(handle):
        raise RefusedError(f"the configured operator is no handle: {configured!r}")
    return handle


def slugify(label: str) -> str:
    """Convert a workspace label to a lower-case slug.

    `.` becomes `_`, and each run of other invalid characters becomes one dash, except at the ends. A label with no
    usable characters gets the slug `default`.
    """
    chars: list[str] = []
    skipped = False
    for char in label:
        mapped = "_" if char == "." else char.lower()
        # A few other characters, such as the Kelvin sign, turn into ASCII in lower case.
        if not char.isascii() or mapped not in _SLUG_CHARS:
            skipped = True
            continue
        if skipped and chars and chars[-1] != "-":
            chars.append("-")
        skipped = False
        chars.append(mapped)
    return "".join(chars).rstrip("-") or "default"


def _is_valid_in_file_name(text: str) -> bool:
    """Return whether `text` is printable on one line and can be part of a file name."""
    return "/" not in text and text.isprintable() and text not in {".", ".."}
