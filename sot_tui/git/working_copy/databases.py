"""Notices when the `.env` files that worktrees get would point their tests at the user's database."""

import re
from collections.abc import Iterable
from contextlib import suppress

from sot_tui.base.text import sanitize_line
from sot_tui.git.worktrees import join_names_with_limit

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


def list_database_variables(top: str, name: str) -> list[str]:
    """List the variables with which the file `name` in the checkout `top` names a database that is not for tests."""
    if not _ENV_FILE.search(name):
        return []
    with suppress(OSError), open(f"{top}/{name}", encoding="utf-8-sig", errors="replace") as file:
        lines = (f"{key}={value}" for key, value in _ASSIGNMENT.findall(file.read(1 << 16)))
        return [line.partition("=")[0] for line in lines if _DATABASE.search(line) and not _FOR_TESTS.search(line)]
    return []


def describe_withheld_files(top: str, names: Iterable[str]) -> str:
    """Say why a suggestion leaves out those of the files that name a database. Return "" if none does."""
    settings = _name_settings(top, names)
    return f"Not copied, so that tests cannot write to your own database: {settings}" if settings else ""


def describe_shared_database(top: str, names: Iterable[str]) -> str:
    """Return a warning if the user has chosen to copy a file that names a database, or else ""."""
    settings = _name_settings(top, names)
    return f"Tests may write to your own database: {settings} is copied for them" if settings else ""


def _name_settings(top: str, names: Iterable[str]) -> str:
    """Name the variables but never their values, which may hold a password."""
    settings = [f"{variable} in {name}" for name in names for variable in list_database_variables(top, name)]
    return sanitize_line(join_names_with_limit(settings, 2), 200) if settings else ""
