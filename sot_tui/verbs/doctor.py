"""`sot-tui doctor`: check the setup, and give the next step for whatever is wrong.

It looks and judges: nothing is made, locked, stamped or written. The judgements are in `setup.checks`.
"""

from __future__ import annotations

import os
import stat
import sys
from contextlib import suppress

from sot_tui.agents.catalog import IN_CONTRACT, SHIPPED
from sot_tui.base import about, config, machine_name, options, paths, program
from sot_tui.base.clock import is_stamp_shape, seconds_of
from sot_tui.base.disk import FOLDER_MODE
from sot_tui.base.errors import Exit, SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.process_proof import own_record
from sot_tui.base.text import speaks_utf8, visible
from sot_tui.comm import cursor, lock_look, mounts, names, registry
from sot_tui.comm.home import home_here, is_anothers, open_entries
from sot_tui.comm.registry import Registry
from sot_tui.fleet import former_names, from_registry, set_aside
from sot_tui.hooks import disabled_hooks, hook_entries, install_targets, plugin, settings as hook_settings, skills
from sot_tui.notify import settings as notifier
from sot_tui.setup import libraries, scripts, services
from sot_tui.setup.checks import (
    access_checks,
    box_checks,
    daemon_checks,
    finding,
    home_checks,
    hook_checks,
    notifier_checks,
    start_checks,
    terminal_checks,
)
from sot_tui.setup.checks.box_checks import Seen
from sot_tui.setup.checks.finding import Finding, Level
from sot_tui.setup.checks.hook_checks import Hooks
from sot_tui.setup.checks.terminal_checks import Terminal
from sot_tui.verbs.shared import setup_look
from sot_tui.verbs.shared.console import misused, say, say_json, tell
from sot_tui.wire import daemon_lock, endpoints, topology, versions

if TYPE_CHECKING:
    from sot_tui.base.config import Config
    from sot_tui.comm.home import Home
    from sot_tui.comm.mounts import LockRecord
    from sot_tui.hooks.install_targets import Target

USAGE = """\
Examples:
  sot-tui doctor                check the setup, and show how to fix each problem
  sot-tui doctor --json         the same as JSON (docs/json.md)
  sot-tui doctor --try          also test answers and messages with real Claude Code and Codex sessions (uses tokens)

Usage: sot-tui doctor [--json] [--try]

Without --try nothing is changed. Exits with 1 if any check reports a FAULT; warnings do not count.
"""

_CURSOR_BYTES = 1 << 16
"""Bytes of a read cursor that are looked at; one has thirty."""
_TMUX_SECS = 2.0
"""How long a tmux is waited for."""


def main(argv: list[str]) -> int:
    """Print every finding; the exit code is 0, 1 (something is a fault) or 2 (usage)."""
    given = options.read(argv, USAGE)
    if given.stray:
        return misused(USAGE, f"sot-tui doctor: {given.stray}")
    findings = _findings(home_here()) + (_tried(home_here()) if given.has("--try") else [])
    findings = [one._replace(step=program.as_typed(one.step, os.environ)) for one in findings]
    if given.has("--json"):
        say_json(
            {
                "ok": not _count(findings, Level.FAULT),
                "counts": {level.value: _count(findings, level) for level in Level},
                "findings": [
                    {"level": one.level.value, "what": one.what, "fact": one.fact, "step": one.step or None}
                    for one in findings
                ],
            }
        )
    else:
        say("".join(_told(one) for one in findings) + _summary(findings))
    return Exit.FAILED if _count(findings, Level.FAULT) else Exit.OK


def _told(one: Finding) -> str:
    line = f"{one.level.value:<6}{visible(f'{one.what}: {one.fact}')}\n"
    return f"{line}      next: {visible(one.step)}\n" if one.step else line


def _summary(findings: list[Finding]) -> str:
    faults, warnings = _count(findings, Level.FAULT), _count(findings, Level.WARN)
    if not faults and not warnings:
        return "all is well\n"
    told = [
        f"{number} {word}{'' if number == 1 else 's'}" for number, word in ((faults, "fault"), (warnings, "warning"))
    ]
    return ", ".join(told) + "\n"


def _count(findings: list[Finding], level: Level) -> int:
    return sum(one.level is level for one in findings)


# -- looking ----------------------------------------------------------------------------------------------------------


def _findings(home: Home) -> list[Finding]:
    settings = config.read(os.environ, home.disk)
    host, fault = setup_look.host_of(home)
    found = setup_look.entry_at(home, home.path)
    is_folder = found.mode is not None and stat.S_ISDIR(found.mode)
    findings = [home_checks.of_home(home.path, found, os.geteuid(), anothers=is_folder and _is_anothers(home))]
    if found.mode is not None and stat.S_ISDIR(found.mode) and found.mode & FOLDER_MODE == FOLDER_MODE:
        if stat.S_IMODE(found.mode) == FOLDER_MODE:  # an open one is to be closed with all that is in it
            findings.append(_modes(home))
        findings += _in_home(home, host)
    findings.append(box_checks.of_host(host, fault))
    if host:
        wanted = settings.of("operator")
        findings.append(box_checks.of_operator(from_registry.operator(host, settings), wanted, settings.path))
        findings += _ways(home, host)
    findings += _installation()
    findings += _settings(home, settings)
    root = paths.state_root(os.environ)
    findings.append(box_checks.of_state_root(root, mounts.mount_under(home, root), setup_look.entry_at(home, root)))
    room = home_checks.of_room(root, _room(home, root), "state root")
    if os.path.isdir(root) and room.level is not finding.Level.OK:
        findings.append(room)
    findings += daemon_checks.of_service(_service(home))
    kept = paths.set_aside_file(os.environ)
    findings += box_checks.of_set_aside(kept, set_aside.read(home, os.environ).fault)
    findings += [Finding(Level.WARN, former_names.WHAT, *one) for one in former_names.found(home, os.environ, host)]
    findings += _agents(home) + start_checks.check_sessions(home, os.environ)
    findings += notifier_checks.of_notifier(_notifier(home, settings))
    findings += _taken(home, notifier.socket_path(os.environ))
    findings += terminal_checks.of_terminal(_terminal(), ascii_signs=settings.switch("ascii"))
    others = [notifier.state_base(os.environ), notifier.socket_path(os.environ), endpoints.own_socket(home, os.environ)]
    others += [f"{one.folder_in(os.environ)}/{one.hooks_file}" for one in SHIPPED.values() if one.hooks_file]
    return access_checks.corrected(findings, home.path, os.environ, others)


def _in_home(home: Home, host: str) -> list[Finding]:
    """Judge what lies in a comm home that can be used."""
    linux = sys.platform == "linux"
    mount, fresh = mounts.home_mount(home), mounts.proves_fresh_reads(home)
    me = own_record(home.procs, fresh_reads=fresh)
    book, lock = registry.read(home), lock_look.look(home)
    findings = [
        home_checks.of_mount(home.path, mount, linux=linux),
        home_checks.of_proof(me, mount, fresh=fresh),
        home_checks.of_room(home.path, _room(home, home.path)),
        home_checks.of_registry(home, book, dangling=setup_look.entry_at(home, home.registry).dangling),
    ]
    if isinstance(book, Registry):
        findings.append(home_checks.of_version(book.version))
    findings.append(home_checks.of_lock(home.lock, lock, here=home_checks.is_of_here(lock, me)))
    hub = topology.names_hub(os.environ, host, home.disk) or mounts.is_on_own_disk(home)
    own, record = mounts.lock_identity(home), _lock_record(home)
    findings.append(home_checks.of_filing(home, own, record, hub=hub, linux=linux))
    if isinstance(book, Registry):
        findings.append(home_checks.of_inboxes(home, _unread(home, book)))
        findings += home_checks.of_cursors(home, _odd_cursors(home, book))
    findings.append(box_checks.of_scripts(scripts.standing(home, setup_look.release())))
    findings.append(box_checks.of_clock(home.clock.now(), _stamps(home, book)))
    return findings


def _ways(home: Home, host: str) -> list[Finding]:
    """Judge what this box is among the others, where daemons are asked, and how its links stand."""
    boxes = topology.read(os.environ, home.disk)
    findings = list(daemon_checks.of_topology(paths.topology_file(os.environ), host, boxes))
    own = endpoints.of_this_box(home, os.environ)
    socket, silence = endpoints.own_socket(home, os.environ), setup_look.silence_of(home, host, own.endpoint)
    pid = daemon_lock.holder(home, os.environ).pid if silence and own.endpoint == f"unix:{socket}" else ""
    findings.append(daemon_checks.of_daemon(socket, own.endpoint, own.notes, silence, pid))
    if not silence:
        findings += daemon_checks.of_version(versions.running(home, os.environ, host, own.endpoint), about.version())
    if not os.environ.get("SOT_SELF_HOST"):
        findings += daemon_checks.of_kept_name(
            host, machine_name.system_name(home.procs).lower(), machine_name.file(os.environ)
        )
    if all(one.level is not Level.FAULT for one in findings):  # else its fault is told already
        way = endpoints.of_the_hub(home, os.environ, host)
        gone, hub = "", boxes.hub if isinstance(boxes, topology.Topology) else ""
        if hub and hub != host and way.endpoint.startswith("unix:"):
            path = way.endpoint.removeprefix("unix:")
            gone = "" if os.path.exists(path) else path
        findings.append(daemon_checks.of_relay(way.endpoint, way.notes, gone, hub))
        found = setup_look.links_of(home, host)
        if found is not None:
            log = paths.events_log(os.environ)
            holder = daemon_lock.holder(home, os.environ)
            serves = (holder.what, int(holder.pid) if holder.pid.isdecimal() else 0)
            findings += daemon_checks.of_links(found.concern, found.standing, found.fault, log, serves)
            if found.concern.hub and not mounts.is_on_own_disk(home) and mounts.appends_here(home, daemon=True) is None:
                findings.append(daemon_checks.of_behind_link(home.path, mounts.home_mount(home)))
    return findings


def _service(home: Home) -> daemon_checks.Service:
    """Return how the service file of the daemon stands; no manager is asked."""
    path = "the service file"
    try:
        one = services.service(os.environ, services.daemon_command())
        path, found = one.path, services.look(home.disk, one)
        systemd = one.manager is services.Manager.SYSTEMD
        lacks = () if found.stand is services.Stand.MISSING else services.lacks(home.disk, one, found.text)
        lingers = services.lingers(home.disk) if systemd else None
        there = found.stand is not services.Stand.MISSING
        sender = services.sender(home.disk, one, found.text).value if there else ""
        left = services.left_out(os.environ) if there else ()
        said = services.said_of(left) if left else ""
        return daemon_checks.Service(path, found.stand, lacks, found.enabled, lingers, sender=sender, left_out=said)
    except SotError as error:
        return daemon_checks.Service(path, services.Stand.FOREIGN, fault=error.sentence)


def _modes(home: Home) -> Finding:
    try:
        return home_checks.of_modes(home, open_entries(home))
    except OSError as error:
        fact = f"the entries of the comm home cannot be looked at: {error.strerror}"
        return Finding(Level.FAULT, "modes", fact, f"ls -la {finding.word(home.path)}")


def _lock_record(home: Home) -> LockRecord | str | None:
    try:
        return mounts.lock_record(home)
    except OSError as error:
        return error.strerror or str(error)


def _room(home: Home, path: str) -> finding.Room | finding.Fault:
    try:
        found = home.disk.space(path)
    except OSError as error:
        return finding.Fault(error.strerror or str(error), error.errno or 0)
    return finding.Room(found.f_bavail * found.f_frsize, found.f_favail if found.f_files else None)


def _unread(home: Home, book: Registry) -> list[tuple[str, finding.Fault]]:
    """Return the joined handles whose inboxes cannot be opened, and why; a handle without any mail has none."""
    found = []
    for handle in filter(names.is_file_safe, book.agents):  # nobody files for another
        try:
            home.disk.close(home.disk.open(home.inbox(handle), os.O_RDONLY))
        except FileNotFoundError:
            continue
        except OSError as error:
            found.append((handle, finding.Fault(error.strerror or str(error), error.errno or 0)))
    return found


def _is_anothers(home: Home) -> bool:
    try:
        return is_anothers(home)
    except OSError:
        return False  # what cannot be looked into is told by its mode


def _odd_cursors(home: Home, book: Registry) -> list[str]:
    """Return the joined handles whose read cursors say neither a count nor a moment."""
    found = []
    for handle in filter(names.is_file_safe, book.agents):
        try:
            said = home.disk.read_up_to(home.cursor(handle), _CURSOR_BYTES)
        except OSError:
            continue  # its mail shows again, and none is lost
        word = said.replace(b"\0", b"").strip().partition(b" ")[0].decode("latin-1")
        if cursor.is_moment(said) and not is_stamp_shape(word):
            found.append(handle)
    return found


def _stamps(home: Home, book: Registry | registry.Unread) -> list[Seen]:
    """Return the newest stamps: each handle's own, and the file server's on the registry."""
    found: list[Seen] = []
    if isinstance(book, Registry):
        for handle in book.agents:
            entry = book.entry(handle) or {}
            at = seconds_of(entry.get("last_seen"))
            if at is not None:
                host = entry.get("host")
                found.append(Seen(f"@{handle} on {host if isinstance(host, str) and host else 'an unknown box'}", at))
    with suppress(OSError):  # the registry's own finding says so
        found.append(Seen("the file server on registry.json", home.disk.stat(home.registry).st_mtime))
    return found


def _settings(home: Home, settings: Config) -> list[Finding]:
    there = setup_look.entry_at(home, settings.path).mode is not None
    findings = list(box_checks.of_settings(settings.path, settings.warnings, there=there))
    for variable in setup_look.VARIABLES:
        fault = setup_look.fault_of(variable)
        if fault:
            findings.append(box_checks.of_variable(fault, variable.name))
    return findings


def _agents(home: Home) -> list[Finding]:
    """Judge the hooks of each agent, and the doors of those that are here."""
    findings, engine = [], bool(endpoints.of_this_box(home, os.environ).endpoint)
    for table in SHIPPED.values():
        each = [(target, _hooks(home, target)) for target in install_targets.of(table, os.environ) if table.hooks]
        judged = [_of_hooks(home, target, hooks) for target, hooks in each if hooks.here or table in IN_CONTRACT]
        findings += [one for some in judged for one in some]
        if each[0][1].here if each else program.on_path(table.program, os.environ):
            rules = os.path.isfile(f"{table.folder_in(os.environ)}/{table.sandbox_rules}")
            run = not each or judged[0][0].level is Level.OK
            findings.append(hook_checks.of_doors(table, hooks=run, engine=engine, rules=rules))
            findings += start_checks.check_start(home, table, os.environ)
            findings += [one for target, hooks in each if hooks.here for one in start_checks.check_plugin(home, target)]
    return findings


def _of_hooks(home: Home, target: Target, hooks: Hooks) -> list[Finding]:
    """Judge whether the hooks of one account run, and then the files that go with them."""
    found = hook_checks.of_hooks(hooks)._replace(what=f"hooks of {target.name}")
    if not hooks.here:
        return [found]
    off = [Finding(Level.WARN, found.what, *one) for one in disabled_hooks.off(home, target.environ, target.table)]
    if found.level is not Level.OK:
        return [found, *off]
    findings, what = off or [found], f"files of {target.name}"
    for name, path in target.files().items():
        try:
            is_stale = skills.standing(home, path, name) in {skills.Skill.MISSING, skills.Skill.OTHER}
            if is_stale and name not in plugin.INSTALLED_FILES:  # the plugin has its own check
                step = f"sot-tui hooks install --agent {hooks.agent}"
                findings.append(Finding(Level.WARN, what, f"{path} is missing or out of date", step))
        except SotError as error:
            findings.append(Finding(Level.WARN, what, error.sentence, f"ls -l {finding.word(path)}"))
    return findings


def _installation() -> list[Finding]:
    """Judge where this program is installed, and with which libraries."""
    if why := program.in_cache(os.environ):
        command = Finding(Level.WARN, "command", why, program.OWN_ENVIRONMENT)
    else:
        run, link = program.of_the_scripts(os.environ), program.to_link(os.environ)
        command = box_checks.of_command(*run, program.own_path(), link)
    level = Level.FAULT if libraries.conflict(pinned_only=True) else Level.WARN
    fact, _, step = libraries.conflict().partition("; ")
    return [command, Finding(level, "libraries", fact, step)] if fact else [command]


def _tried(home: Home) -> list[Finding]:
    from sot_tui.setup import door_trial  # noqa: PLC0415  (only where it is asked for)

    if not endpoints.of_this_box(home, os.environ).endpoint:
        return [Finding(Level.FAULT, "doors", "they are tried through a daemon, and none runs", "sotd run")]
    findings = []
    for table in SHIPPED.values():
        if table.trial and program.on_path(table.program, os.environ) and os.path.isdir(table.folder_in(os.environ)):
            tell(f"sot-tui doctor: {door_trial.COST.format(name=table.name)}; Ctrl+C stops it")
            findings += door_trial.Trial(home, os.environ, table).run()
    return findings or [Finding(Level.WARN, "doors", "neither Claude Code nor Codex is set up here, so none was tried")]


def _hooks(home: Home, target: Target) -> Hooks:
    """Return how an agent's settings stand to our hooks, by the table and the reader that an install goes by."""
    agent, path = target.table.key, target.path
    found = Hooks(agent, path, setup_look.entry_at(home, target.folder).mode is not None, total=len(target.table.hooks))
    if not found.here:
        return found
    notify = notifier.target(home, os.environ) is not None
    try:
        there = hook_settings.read(home, path).settings
        missing = hook_entries.missing(there, agent, hook_settings.program(os.environ), notify=notify)
        found = found._replace(total=len(hook_entries.wanted(there, agent, notify=notify)))
    except SotError as error:
        return found._replace(fault=error.sentence)
    return found._replace(missing=len(missing))


def _notifier(home: Home, settings: Config) -> notifier_checks.Notifier:
    """Return how the pushes stand; nobody is dialled and nothing is sent."""
    from sot_tui.notify import notifier_status  # noqa: PLC0415  (what serves is heavy, and a usage error needs none)
    from sot_tui.notify.decision_outcome import Came  # noqa: PLC0415
    from sot_tui.notify.running_senders import Sends  # noqa: PLC0415

    found = notifier_status.standing(home, os.environ, settings)
    serves, last = found.server, found.last
    return notifier_checks.Notifier(
        found.sender,
        found.disabled,
        f"{serves.what}, pid {serves.pid}" if serves else "",
        found.quiet_hours,
        found.quiet_now,
        found.held,
        f"{last.result} at {last.at}" if last else "",
        last is not None and last.result == Came.FAILED.value,
        tuple(
            notifier_checks.Unlike(
                one.pid,
                one.what,
                one.managed,
                sends=one.sends is not Sends.NOWHERE,
                same=one.sends is Sends.AS_HERE,
                settings=one.settings,
            )
            for one in found.serving
            if one.sends is not Sends.AS_HERE or one.settings
        ),
        found.doubts,
    )


def _taken(home: Home, socket: str) -> list[Finding]:
    """Judge whose the notifier's socket and its folder are."""
    for path in (os.path.dirname(socket), socket):
        with suppress(OSError):
            if home.disk.stat(path).st_uid != os.geteuid():
                return [notifier_checks.of_taken(path)]
    return []


def _terminal() -> Terminal:
    """Return what the environment and the kernel say of the terminal."""
    open_on = [descriptor for descriptor in (1, 2, 0) if os.isatty(descriptor)]
    term = os.environ.get("TERM", "")
    size: tuple[int, int] | None = None
    if open_on:
        with suppress(OSError):
            size = (*os.get_terminal_size(open_on[0]),)
    return Terminal(
        bool(open_on),
        term,
        true_colour=os.environ.get("COLORTERM", "") in {"truecolor", "24bit"} or term.endswith("-direct"),
        no_colour=bool(os.environ.get("NO_COLOR")),
        utf8=speaks_utf8(os.environ),
        size=size,
        clipboard=_tmux_clipboard() if open_on and os.environ.get("TMUX") else "",
    )


def _tmux_clipboard() -> str:
    """Return what the tmux that this runs in says of `set-clipboard`; empty when it says nothing."""
    import subprocess  # noqa: PLC0415  (only in a tmux)

    asked = ["tmux", "show-options", "-sv", "set-clipboard"]
    try:
        ran = subprocess.run(asked, stdin=subprocess.DEVNULL, capture_output=True, check=False, timeout=_TMUX_SECS)
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return ran.stdout.decode("ascii", "replace").strip()
