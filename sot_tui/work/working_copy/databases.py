"""Notices when the `.env` files that worktrees get would point their tests at the user's database."""

from __future__ import annotations

import re
from contextlib import suppress

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from collections.abc import Iterable

_ENV_FILE = re.compile(r"(?:^|/)(?:\.env(?:\.[^/]+)?|[^/]+\.env|\.envrc|\.dev\.vars)$")
"""A file of environment variables, such as `.env.local` or `api/.envrc`."""
_ASSIGNMENT = re.compile(r"(?m)^[ \t]*(?:export +)?(\w+) *= *(\S+)")
"""Captures the name and the value in a line such as `export DB_NAME=shop`."""
_DATABASE = re.compile(
    r"""(?i)^\w+=['"]?(?:(?:jdbc:)?(?:postgres|mysql|mariadb|mongodb|redis|mssql|sqlserver|libsql)[\w+]*://"""
    r"|sqlite\d?:////)|^(?:\w+_)?(?:DB|DATABASE|POSTGRES|PG|MYSQL|MONGO(?:DB)?)_?(?:NAME|DB|DATABASE)="
)
"""A variable that names a database, such as `URL=postgres://localhost/shop` or `DB_NAME=shop`."""
_FOR_TESTS = re.compile(r"(?i)(?<![a-z])test|SOT_PORT")
"""A sign that a database is for tests or for one worktree, as in `DB_NAME=shop_test` or `DB_NAME=shop_$SOT_PORT`."""


def describe_shared_database(top: str, names: Iterable[str]) -> str:
    """Return a warning if one of the files `names` in the checkout `top` sets a database, or else "".

    The warning names the variables but never their values, which may hold a password.
    """
    settings: list[str] = []
    for name in filter(_ENV_FILE.search, names):
        with suppress(OSError), open(f"{top}/{name}", encoding="utf-8-sig", errors="replace") as file:
            lines = (f"{key}={value}" for key, value in _ASSIGNMENT.findall(file.read(1 << 16)))
            shared = (line for line in lines if _DATABASE.search(line) and not _FOR_TESTS.search(line))
            settings += (f"{line.partition('=')[0]} in {name}" for line in shared)
    text = f"Tests may write to your own database: {join_names_with_limit(settings, 2)} is copied for them"
    return sanitize_line(text, 300) if settings else ""
