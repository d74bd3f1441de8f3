"""Validates a request for a new terminal, in the order that docs/reference/socket.md lists.

All checks run before anything changes, so a refusal leaves no file, folder or process behind. They read the disk, so
call them in a thread.
"""

import os
from collections.abc import Iterable, Mapping, Sequence

from sot_tui.agents import arguments, catalog
from sot_tui.agents.installed import AgentUnavailable
from sot_tui.base import paths
from sot_tui.client.terminal_requests import SIDE_SHELL_SUFFIX
from sot_tui.comm import names
from sot_tui.engine.outcomes.missing_folders import explain_missing_folder
from sot_tui.engine.terminals import launch, sharing, store
from sot_tui.engine.terminals.environment import agent_accounts, agent_environment
from sot_tui.engine.terminals.row import NewTerminalSpec, Row, TerminalPhase, TerminalRequestRefused
from sot_tui.spawn import spawning
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.terminals.environment.agent_shell import AgentShell

_SLUG_IN_ID = 40
"""Maximum characters of the slug in a row id. The number after them makes the id unique."""
_SLUG_CHARS = 200
"""Maximum length of a slug, which is used as a file name."""


def validate_new_terminal(
    home: CommHome,
    shell: AgentShell,
    engine_info: agent_environment.EngineLocations,
    existing: Sequence[Row],
    spec: NewTerminalSpec,
) -> Row | TerminalRequestRefused:
    """Return the terminal to create, or the first reason to refuse it."""
    environ = shell.call.environ
    refused = check_start_folder(spec.root) or _check_folder_inside_project(spec)
    if refused:
        return refused
    if spec.beside:
        return _build_companion_shell_record(home, environ, existing, spec)
    existing = [row for row in existing if not row.beside]
    slug = _choose_slug(spec, existing)
    ids = {row.id for row in existing}
    ended = find_ended_terminal_of_project(existing, spec.root) if spec.replaces_ended else None
    existing = [row for row in existing if row is not ended]
    same = next((row for row in existing if row.slug == slug), None)
    # A terminal is replaced only once all in its folder have ended, so the others there are not in the way.
    refused = None if ended or spec.shares_folder else _check_folder_not_in_use(spec.root, slug, existing)
    # The terminal that is being replaced still has its file, which must not count against its successor.
    if not refused and not (ended and ended.slug == slug):
        refused = _check_label_not_in_use(home, environ, engine_info, slug, same)
    if not refused:
        refused = _check_terminal_spec_fields(spec, environ)
    if refused:
        return refused
    row = Row(
        id=same.id if same else _generate_terminal_id(home, environ, slug, ids),
        slug=slug,
        label=spec.label,
        root=spec.root,
        created=int(home.clock.now()),
        agent=spec.agent,
        agent_name=spec.agent_name,
        task=spec.task,
        title=spec.title,
        account=spec.account,
        command=spec.command,
        arguments=spec.arguments,
        program=spec.program,
        folder=spec.folder,
        is_shared=spec.shares_folder,
        past=spec.past,
        phase=TerminalPhase.STARTING,
    )
    refused = _check_agent_can_start(home, shell, engine_info, row)
    if refused:
        return refused
    others = [other for other in existing if other is not same]
    return _resolve_address_conflict(row, others, engine_info, names.get_case_preserved_host_name(environ, home.procs))


def find_ended_terminal_of_project(existing: Iterable[Row], root: str) -> Row | None:
    """Return the terminal that a new one may replace: the project's first, if all of its agents have ended."""
    terminals = sharing.list_terminals_in(existing, root)
    return terminals[0] if terminals and not sharing.find_occupant(terminals, root) else None


def _build_companion_shell_record(
    home: CommHome, environ: Mapping[str, str], existing: Sequence[Row], spec: NewTerminalSpec
) -> Row:
    """Build the terminal record for a shell that opens next to an agent.

    Such a shell reserves no folder, label or mail address, so it cannot conflict with another terminal.
    """
    row_id = _generate_terminal_id(
        home, environ, names.slugify(spec.label), {row.id for row in existing}, SIDE_SHELL_SUFFIX
    )
    row = Row(id=row_id, slug=row_id, label=f"{spec.label} shell", root=spec.root, created=int(home.clock.now()))
    return row.replace(folder=spec.folder, beside=spec.beside, phase=TerminalPhase.STARTING)


def _choose_slug(spec: NewTerminalSpec, existing: Sequence[Row]) -> str:
    """Derive a new terminal's slug from its label.

    If a terminal in another repository already has that name, append the parent folder's name or a hash.
    """
    real = os.path.realpath(spec.root)
    plain = names.slugify(spec.label)[:_SLUG_CHARS]
    if spawning.explain_invalid_terminal_label(spec.label, os.path.basename(real)):
        return plain
    parent = names.slugify(os.path.basename(os.path.dirname(real))[: names.BASE_LIMIT])
    tiers = (plain, f"{plain}-{parent}", f"{plain}-{names.short_name_hash(real)}")
    roots = {row.slug: os.path.realpath(row.root) for row in existing if row.slug in tiers}
    # Prefer the slug that this project already has, then the first free one.
    return min(tiers, key=lambda slug: (roots.get(slug) != real, slug in roots))


def _resolve_address_conflict(
    row: Row, others: Sequence[Row], engine_info: agent_environment.EngineLocations, raw_host: str
) -> Row | TerminalRequestRefused:
    """Check that a new agent's mail address was not already generated for another agent.

    Return the new terminal, with a different address if needed, or a refusal. The check is part of validation, the only
    step that never runs for two new agents at once.
    """
    tiers = [names.derive_handle(os.path.realpath(row.root), raw_host, tier) for tier in names.TIERS]
    is_generated = row.is_shared or row.agent_name in tiers
    if is_generated and any(row.agent_name in {other.agent_name, other.agent_handle} for other in others):
        return TerminalRequestRefused("handle_in_use", f"@{row.agent_name} {spawning.HANDLE_TAKEN_SUFFIX}")
    joins_as = "" if row.agent_name else catalog.get_agent_definition(row.agent).joins_as
    other_handles = (
        launch.generate_default_agent_address(other, joins_as, engine_info)
        for other in others
        if other.agent == row.agent
    )
    if joins_as and launch.generate_default_agent_address(row, joins_as, engine_info) in other_handles:
        return row.replace(agent_name=tiers[-1])
    return row


def check_folder_path_valid(root: str) -> TerminalRequestRefused | None:
    """Return a refusal unless the path is an absolute, printable path to an existing folder."""
    if root.startswith("/") and not root.isprintable():
        return TerminalRequestRefused("no_such_path", f"project_root holds a sign that no row's file can carry: {root}")
    if not root.startswith("/") or not os.path.lexists(root):
        return TerminalRequestRefused("no_such_path", f"project_root does not exist: {root}")
    if not os.path.isdir(root):
        return TerminalRequestRefused("not_a_directory", f"project_root is not a directory: {root}")
    return None


def check_start_folder(root: str) -> TerminalRequestRefused | None:
    """Like `check_folder_path_valid`, but for a deleted worktree it asks git for the way back."""
    refused = check_folder_path_valid(root)
    advice = explain_missing_folder(root) if refused and root.isprintable() else None
    return TerminalRequestRefused(refused.code, f"{refused.message}. {advice}") if refused and advice else refused


def _check_folder_inside_project(spec: NewTerminalSpec) -> TerminalRequestRefused | None:
    if not spec.folder:
        return None
    refused = check_folder_path_valid(spec.folder)
    if refused:
        return refused
    inside = f"{os.path.realpath(spec.folder)}/".startswith(f"{os.path.realpath(spec.root)}/")
    if not inside:
        return TerminalRequestRefused("no_such_path", f"folder is not inside project_root: {spec.folder}")
    return None


def _check_folder_not_in_use(root: str, slug: str, existing: Sequence[Row]) -> TerminalRequestRefused | None:
    real = os.path.realpath(root)
    for other in existing:
        if other.slug != slug and os.path.realpath(other.root) == real:
            message = f"project_root is already registered as workspace '{other.label}' (slug '{other.slug}')"
            return TerminalRequestRefused(
                "duplicate_root", message, (("existing", _describe_existing_terminal(other)),)
            )
    return None


def _check_label_not_in_use(
    home: CommHome,
    environ: Mapping[str, str],
    engine_info: agent_environment.EngineLocations,
    slug: str,
    same: Row | None,
) -> TerminalRequestRefused | None:
    if same is not None and same.phase is not TerminalPhase.STOPPED:
        phase = same.phase.value
        message = (
            f"workspace '{same.label}' (slug '{slug}') is in use (capsule row, phase '{phase}'): attach to it, or "
            "destroy it before creating it again"
        )
        return TerminalRequestRefused(
            "label_in_use", message, (("existing", {**_describe_existing_terminal(same), "phase": phase}),)
        )
    if same is None and store.TerminalRecordStore(home, environ, engine_info.host).has_file(slug):
        return TerminalRequestRefused(
            "label_in_use", f"there is a row's file with the slug '{slug}' that is not understood"
        )
    return None


def _check_terminal_spec_fields(spec: NewTerminalSpec, environ: Mapping[str, str]) -> TerminalRequestRefused | None:
    if spec.agent_name and not names.is_file_safe_handle(spec.agent_name):
        message = f'invalid agent_name "{spec.agent_name}" (want 1-64 chars of [A-Za-z0-9._-])'
        return TerminalRequestRefused("bad_agent_name", message)
    if not catalog.is_known_agent(spec.agent, environ):
        return TerminalRequestRefused(
            "bad_agent", f"unknown agent kind '{spec.agent}' (want {' | '.join(catalog.BUILT_IN)})"
        )
    if spec.arguments and spec.agent == catalog.SHELL.key:
        return TerminalRequestRefused("bad_arguments", "a shell takes no arguments")
    definition = catalog.get_agent_definition(spec.agent)
    problem = arguments.find_agent_start_argument_error(definition, spec.arguments, from_user=True)
    if problem:
        return TerminalRequestRefused("bad_arguments", problem)
    if spec.runtime not in {"", "capsule"}:
        return TerminalRequestRefused("bad_runtime", f'unknown runtime "{spec.runtime}" (want "capsule" or "")')
    if spec.account and not names.is_file_safe_handle(spec.account):
        return TerminalRequestRefused("unknown_account", f"'{spec.account}' is no account's name")
    return None


def _check_agent_can_start(
    home: CommHome, shell: AgentShell, engine_info: agent_environment.EngineLocations, row: Row
) -> TerminalRequestRefused | None:
    environ = shell.call.environ
    try:
        launch.plan_launch(home, row, shell, engine_info, resumes=False)
    except AgentUnavailable as error:
        return TerminalRequestRefused("unsupported_agent_on_this_host", str(error), cause=error.missing_program)
    folder = paths.row_folder(environ, row.id)
    if f"{os.path.realpath(folder)}/".startswith(f"{os.path.realpath(row.root).rstrip('/')}/"):
        return TerminalRequestRefused("state_root_inside_project", f"the state root lies inside the project: {folder}")
    login = agent_accounts.get_account_config_folder(environ, row.account)
    exists = bool(catalog.get_agent_definition(row.agent).accounts) and os.path.isdir(login)
    if row.account not in {"", agent_accounts.DEFAULT_ACCOUNT} and not exists:
        return TerminalRequestRefused(
            "unknown_account", f"there is no account '{row.account}' for {row.agent}: {login}"
        )
    return None


def _generate_terminal_id(
    home: CommHome, environ: Mapping[str, str], slug: str, taken: set[str], ending: str = ""
) -> str:
    """Return an id of the form `ws-<slug>-<hex>` that no terminal on this machine has ever had.

    See docs/reference/socket.md.
    """
    number = home.procs.pid() ^ int(home.clock.now())
    while True:
        row_id = f"ws-{slug[:_SLUG_IN_ID]}-{number:x}{ending}"
        if row_id not in taken and not os.path.lexists(paths.row_folder(environ, row_id)):
            return row_id
        number += 1


def _describe_existing_terminal(row: Row) -> dict[str, str]:
    return {"workspace_id": row.id, "slug": row.slug, "label": row.label}
