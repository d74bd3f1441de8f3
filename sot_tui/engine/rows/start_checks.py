"""The reasons to refuse a new row, checked in the order that docs/wire.md lists.

Everything is found out before anything changes: a refusal leaves no file, no folder and no process. It reads the disk,
so it runs in a thread.
"""

from __future__ import annotations

import os
from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.agents import arguments, catalog
from sot_tui.base import paths
from sot_tui.comm import names
from sot_tui.engine.rows import launch, store
from sot_tui.engine.rows.row import LATCHED, Phase, Refused, Row, Wanted
from sot_tui.session import spawning
from sot_tui.session.rows import SIDE_SHELL

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from sot_tui.comm.home import Home

_SLUG_IN_ID = 40
"""Characters of a slug that an id holds; the number after them tells the rows apart."""
_SLUG_CHARS = 200
"""Characters of a label in a slug, which names a file."""


def check(
    home: Home, environ: Mapping[str, str], here: launch.Place, present: Sequence[Row], wanted: Wanted
) -> Row | Refused:
    """Return the row to make, or the first thing against it."""
    if refused := no_folder(wanted.root) or _outside(wanted):
        return refused
    if wanted.beside:
        return _side_shell(home, environ, present, wanted)
    present = [row for row in present if not row.beside]
    slug = _slug(wanted, present)
    ids = {row.id for row in present}
    ended = ended_row(present, wanted.root) if wanted.replaces_ended else None
    present = [row for row in present if row is not ended]
    same = next((row for row in present if row.slug == slug), None)
    refused = (
        _folder_taken(wanted.root, slug, present)
        or (None if ended and ended.slug == slug else _label_taken(home, environ, here, slug, same))
        or _unfit(wanted, environ)
    )
    if refused:
        return refused
    row = Row(
        id=same.id if same else _new_id(home, environ, slug, ids),
        slug=slug,
        label=wanted.label,
        root=wanted.root,
        created=int(home.clock.now()),
        agent=wanted.agent or (catalog.DEFAULT if wanted.autostart_claude else catalog.SHELL).key,
        agent_name=wanted.agent_name,
        task=wanted.task,
        account=wanted.account,
        command=wanted.command,
        arguments=wanted.arguments,
        program=wanted.program,
        folder=wanted.folder,
        past=wanted.past,
        phase=Phase.STARTING,
    )
    others = [other for other in present if other is not same]
    return _cannot_run(home, environ, here, row) or _with_handle(row, others, here, names.raw_host(environ, home.procs))


def ended_row(present: Iterable[Row], root: str) -> Row | None:
    """Return the row of a project if its agent has ended, which leaves the folder free for a new one."""
    ended = (row for row in present if row.phase in LATCHED and not row.beside)
    return next((row for row in ended if os.path.realpath(row.root) == os.path.realpath(root)), None)


def _side_shell(home: Home, environ: Mapping[str, str], present: Sequence[Row], wanted: Wanted) -> Row:
    """Return a shell beside an agent. It takes no folder, label or handle, so nothing can be in its way."""
    row_id = _new_id(home, environ, names.slug(wanted.label), {row.id for row in present}, SIDE_SHELL)
    row = Row(row_id, row_id, f"{wanted.label} shell", wanted.root, int(home.clock.now()))
    return replace(row, folder=wanted.folder, beside=wanted.beside, phase=Phase.STARTING)


def _slug(wanted: Wanted, present: Sequence[Row]) -> str:
    """Return a row's slug: that of a second repository of one name gets the parent folder, then a hash."""
    real, plain = os.path.realpath(wanted.root), names.slug(wanted.label)[:_SLUG_CHARS]
    if spawning.label_fault(wanted.label, os.path.basename(real)):
        return plain
    parent = names.slug(os.path.basename(os.path.dirname(real))[: names.BASE_LIMIT])
    tiers = (plain, f"{plain}-{parent}", f"{plain}-{names.hash6(real)}")
    roots = {row.slug: os.path.realpath(row.root) for row in present if row.slug in tiers}
    return min(tiers, key=lambda slug: (roots.get(slug) != real, slug in roots))


def _with_handle(row: Row, others: Sequence[Row], here: launch.Place, raw: str) -> Row | Refused:
    """Keep a new row off the derived handle of another; only here are two spawns at once seen one after the other."""
    tiers = [names.derived(os.path.realpath(row.root), raw, tier) for tier in names.TIERS]
    if row.agent_name in tiers and any(row.agent_name in {one.agent_name, one.agent_handle} for one in others):
        return Refused("handle_in_use", f"@{row.agent_name} {spawning.PROMISED}")
    joins_as = "" if row.agent_name else catalog.table_of(row.agent).joins_as
    alike = (launch.default_handle(one, joins_as, here) for one in others if one.agent == row.agent)
    return (
        replace(row, agent_name=tiers[-1]) if joins_as and launch.default_handle(row, joins_as, here) in alike else row
    )


def no_folder(root: str) -> Refused | None:
    """Return why a path is no folder that a row may have, None when it is one."""
    if root.startswith("/") and not root.isprintable():
        return Refused("no_such_path", f"project_root holds a sign that no row's file can carry: {root}")
    if not root.startswith("/") or not os.path.lexists(root):
        return Refused("no_such_path", f"project_root does not exist: {root}")
    if not os.path.isdir(root):
        return Refused("not_a_directory", f"project_root is not a directory: {root}")
    return None


def _outside(wanted: Wanted) -> Refused | None:
    if not wanted.folder:
        return None
    if refused := no_folder(wanted.folder):
        return refused
    inside = f"{os.path.realpath(wanted.folder)}/".startswith(f"{os.path.realpath(wanted.root)}/")
    return None if inside else Refused("no_such_path", f"folder is not inside project_root: {wanted.folder}")


def _folder_taken(root: str, slug: str, present: Sequence[Row]) -> Refused | None:
    real = os.path.realpath(root)
    for other in present:
        if other.slug != slug and os.path.realpath(other.root) == real:
            words = f"project_root is already registered as workspace '{other.label}' (slug '{other.slug}')"
            return Refused("duplicate_root", words, (("existing", _existing(other)),))
    return None


def _label_taken(
    home: Home, environ: Mapping[str, str], here: launch.Place, slug: str, same: Row | None
) -> Refused | None:
    if same is not None and same.phase is not Phase.STOPPED:
        phase = same.phase.value
        words = (
            f"workspace '{same.label}' (slug '{slug}') is in use (capsule row, phase '{phase}'): attach to it, or "
            "destroy it before creating it again"
        )
        return Refused("label_in_use", words, (("existing", {**_existing(same), "phase": phase}),))
    if same is None and store.Store(home, environ, here.host).has_file(slug):
        return Refused("label_in_use", f"there is a row's file with the slug '{slug}' that is not understood")
    return None


def _unfit(wanted: Wanted, environ: Mapping[str, str]) -> Refused | None:
    if wanted.agent_name and not names.is_file_safe(wanted.agent_name):
        words = f'invalid agent_name "{wanted.agent_name}" (want 1-64 chars of [A-Za-z0-9._-])'
        return Refused("bad_agent_name", words)
    if wanted.agent and not catalog.is_known(wanted.agent, environ):
        return Refused("bad_agent", f"unknown agent kind '{wanted.agent}' (want {' | '.join(catalog.SHIPPED)})")
    if wanted.arguments and (wanted.agent == catalog.SHELL.key or not (wanted.agent or wanted.autostart_claude)):
        return Refused("bad_arguments", "a shell takes no arguments")
    if why := arguments.problem(catalog.table_of(wanted.agent), wanted.arguments, from_user=True):
        return Refused("bad_arguments", why)
    if wanted.runtime not in {"", "capsule"}:
        return Refused("bad_runtime", f'unknown runtime "{wanted.runtime}" (want "capsule" or "")')
    if wanted.account and not names.is_file_safe(wanted.account):
        return Refused("unknown_account", f"'{wanted.account}' is no account's name")
    return None


def _cannot_run(home: Home, environ: Mapping[str, str], here: launch.Place, row: Row) -> Refused | None:
    try:
        launch.plan(home, row, environ, here, resumes=False)
    except launch.NotFound as why:
        return Refused("unsupported_agent_on_this_host", str(why))
    folder = paths.row_folder(environ, row.id)
    if f"{os.path.realpath(folder)}/".startswith(f"{os.path.realpath(row.root).rstrip('/')}/"):
        return Refused("state_root_inside_project", f"the state root lies inside the project: {folder}")
    login = launch.account_folder(environ, row.account)
    if row.account and (not catalog.table_of(row.agent).accounts or not os.path.isdir(login)):
        return Refused("unknown_account", f"there is no account '{row.account}' for {row.agent}: {login}")
    return None


def _new_id(home: Home, environ: Mapping[str, str], slug: str, taken: set[str], ending: str = "") -> str:
    """Return an id that no row of this box has or had: `ws-<slug>-<hex>` (docs/wire.md)."""
    number = home.procs.pid() ^ int(home.clock.now())
    while True:
        row_id = f"ws-{slug[:_SLUG_IN_ID]}-{number:x}{ending}"
        if row_id not in taken and not os.path.lexists(paths.row_folder(environ, row_id)):
            return row_id
        number += 1


def _existing(row: Row) -> dict[str, str]:
    return {"workspace_id": row.id, "slug": row.slug, "label": row.label}
