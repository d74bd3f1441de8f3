"""`doctor`'s checks of the daemon, its service file, and its links to other machines."""

from __future__ import annotations

import os

from sot_tui.base import about, machine_name, paths, peers
from sot_tui.base.clock import age_text
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import mounts
from sot_tui.setup import probes, services
from sot_tui.setup.checks.finding import Finding, Level, word
from sot_tui.setup.services import Stand as Stands
from sot_tui.wire import client as wire, daemon_lock, endpoints, topology, versions
from sot_tui.wire.endpoints import Remote
from sot_tui.wire.topology import Topology, Unlisted

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.comm.home import Home
    from sot_tui.comm.mounts import Mount
    from sot_tui.setup.checks.finding import Subject
    from sot_tui.wire.links import Concern, LinkStanding


_WITHOUT = {
    "KillMode=process": (Level.FAULT, "stopping or restarting the daemon ends every agent"),
    "AbandonProcessGroup": (Level.FAULT, "stopping or restarting the daemon ends every agent"),
    "OOMPolicy=continue": (Level.WARN, "an agent that runs out of memory ends the daemon too"),
}
"""The severity and consequence of each setting that a service file may lack."""


def check(subject: Subject) -> list[Finding]:
    """Check the list of machines, the daemon and its links."""
    home, host = subject.home, subject.host
    if not host:
        return []
    machines = topology.read(os.environ, home.disk)
    findings = list(of_topology(paths.topology_file(os.environ), host, machines))
    local = endpoints.of_this_box(home, os.environ)
    socket, ping_error = endpoints.own_socket(home, os.environ), probes.silence_of(home, host, local.endpoint)
    pid = daemon_lock.holder(home, os.environ).pid if ping_error and local.endpoint == f"unix:{socket}" else ""
    findings.append(of_daemon(local.endpoint, local.notes, ping_error, pid))
    if not local.endpoint and os.path.exists(paths.away_file(os.environ)):
        fact = "you are away, but no daemon runs, so no request reaches your phone with buttons"
        findings.append(Finding(Level.WARN, "away", fact, "sotd run"))
    if not ping_error:
        findings += of_version(versions.running(home, os.environ, host, local.endpoint), about.version())
    if not os.environ.get("SOT_SELF_HOST"):
        findings += of_kept_name(host, machine_name.system_name(home.procs).lower(), machine_name.file(os.environ))
    if all(finding.level is not Level.FAULT for finding in findings):  # a fault above would only be repeated
        hub_route = endpoints.of_the_hub(home, os.environ, host)
        missing_socket, hub = "", machines.hub if isinstance(machines, topology.Topology) else ""
        if hub and hub != host and hub_route.endpoint.startswith("unix:"):
            path = hub_route.endpoint.removeprefix("unix:")
            missing_socket = "" if os.path.exists(path) else path
        findings.append(of_relay(hub_route.endpoint, hub_route.notes, missing_socket, hub))
        link_probe = probes.links_of(home, host)
        if link_probe is not None:
            log = paths.events_log(os.environ)
            holder = daemon_lock.holder(home, os.environ)
            daemon_process = (holder.what, int(holder.pid) if holder.pid.isdecimal() else 0)
            findings += of_links(link_probe.concern, link_probe.standing, link_probe.fault, log, daemon_process)
            if (
                link_probe.concern.hub
                and not mounts.is_on_own_disk(home)
                and mounts.appends_here(home, daemon=True) is None
            ):
                findings.append(of_behind_link(home.path, mounts.home_mount(home)))
    return findings


def check_service(subject: Subject) -> list[Finding]:
    """Check the daemon's service file; the service manager is not asked."""
    return list(of_service(_service(subject.home)))


def role(host: str, machines: Topology | Unlisted | None) -> str:
    """Describe a machine's role in the topology, such as "the hub"; empty if it is unlisted or the file is invalid."""
    if machines is None:
        return "on its own: no other machines are set up"
    if isinstance(machines, Unlisted) or host not in machines.boxes:
        return ""
    if host == machines.hub:
        return "the hub"
    kind = "a frontend" if machines.boxes[host].frontend else "a box"
    return f"{kind} of the hub {machines.hub}"


def describe_role(role_name: str) -> str:
    """Reword a role for display. `info --json` keeps the released wording."""
    return role_name.replace("a box of", "a member of", 1)


def of_topology(path: str, host: str, machines: Topology | Unlisted | None) -> tuple[Finding, ...]:
    """Report whether `hosts.toml` is valid and lists this machine. Without that, the hub cannot be reached."""
    what, edit = "topology", f"${{EDITOR:-vi}} {word(path)}"
    if isinstance(machines, Unlisted):
        return (Finding(Level.FAULT, what, machines.why, edit),)
    role_name = role(host, machines)
    if not role_name:
        return (Finding(Level.FAULT, what, f"{path} does not list this machine, {host}", edit),)
    warnings = () if machines is None else machines.warnings
    warned = (Finding(Level.WARN, what, f"{path}: {warning}", edit) for warning in warnings)
    return (Finding(Level.OK, what, f"this machine is {describe_role(role_name)}", quiet=machines is None), *warned)


def of_daemon(endpoint: str, notes: Sequence[str], ping_error: str = "", pid: str = "") -> Finding:
    """Report whether the local daemon answers. None running is fine, since local messages need no daemon.

    `ping_error` is why a listening daemon did not answer, and `pid` is the process that holds the daemon lock.
    """
    if notes:
        return Finding(Level.FAULT, "daemon", notes[0], "unset SOT_SPAWN_ENDPOINT")
    if ping_error.startswith("hello refused"):  # its message already says what to change
        return Finding(Level.WARN, "daemon", f"{endpoint} refuses this client: {ping_error}", "sot-tui info")
    if ping_error.endswith(peers.FOREIGN):
        return Finding(Level.FAULT, "daemon", ping_error, f"ls -l {word(endpoint.removeprefix('unix:'))}")
    if ping_error:  # a stopped process handles SIGTERM only after SIGCONT
        step = f"kill -CONT {pid}; kill {pid}" if pid else "pgrep -af 'sotd|sot-tui'"
        return Finding(Level.FAULT, "daemon", f"{endpoint} does not answer: {ping_error}", step)
    if endpoint:
        return Finding(Level.OK, "daemon", f"running at {endpoint}")
    return Finding(Level.OK, "daemon", "not running; it starts when you open the dashboard")


def of_kept_name(kept: str, now: str, path: str) -> tuple[Finding, ...]:
    """Explain why a renamed machine still uses its earlier host name."""
    fact = f"this machine is now called {now} and its agents keep {kept}; to switch, delete {path} and restart"
    return (Finding(Level.OK, "host name", fact),) if kept != now else ()


def of_version(running: str, installed: str) -> tuple[Finding, ...]:
    """Warn if the running daemon is not the installed version."""
    fact = f"version {running} is still running, and {installed} is installed"
    return (Finding(Level.WARN, "upgrade", fact, versions.RESTART),) if running not in {"", installed} else ()


def of_relay(endpoint: str, notes: Sequence[str], missing: str = "", hub: str = "") -> Finding:
    """Report how the hub is reached. Without a topology, the hub is the local daemon.

    `missing` is the path of a forwarded socket to `hub` that does not exist.
    """
    if notes:
        return Finding(Level.WARN, "relay", notes[0], "unset SOT_RELAY_ENDPOINT SOT_SPAWN_ENDPOINT")
    if missing:
        fact = f"{endpoint} does not exist: the socket of {hub} is not forwarded to this machine"
        to = f"{word(missing)}:$(ssh -- {word(hub)} sotd session-socket-path sot)"
        return Finding(Level.FAULT, "relay", fact, f"ssh -f -N -L {to} -- {word(hub)}")
    return Finding(Level.OK, "relay", endpoint or "this machine is the hub, and its daemon is not running")


def of_links(
    concern: Concern, standing: LinkStanding | None, error: str, log: str, host: tuple[str, int] = ("", 0)
) -> tuple[Finding, ...]:
    """Report this machine's link to its hub or, on the hub, the other machines' links to it.

    Sessions on a machine without a link cannot be reached. `standing` is the daemon's answer, or None if none runs.
    `error` is why it gave no answer, `log` is its log file, and `host` is the kind (`daemon` or `dashboard`) and pid of
    the process that acts as the daemon.
    """
    what = "link" if concern.hub else "links"
    if error:
        return (Finding(Level.WARN, what, f"state unknown: {error}", f"tail {word(log)}"),)
    if standing is None:
        route = f"from {concern.hub} to agents here" if concern.hub else "to agents on other machines"
        fact = f"the daemon is not running, so no messages get {route}"
        return (Finding(Level.WARN, what, fact, "sotd run"),)
    return (_of_own_link(concern.hub, standing, host),) if concern.hub else (_of_others(standing),)


def of_behind_link(path: str, mount: Mount | None) -> Finding:
    """Report a comm home where the daemon may not append to inboxes, so it refuses every message from the hub."""
    kind = mount.kind if mount is not None else "an unknown file system"
    fact = f"{path} is on {kind}, which may not be a local disk, so messages from the hub are refused"
    return Finding(Level.FAULT, "link", fact, "export SOT_COMM_HOME=/a/folder/on/a/local/disk")


def _of_own_link(hub: str, standing: LinkStanding, host: tuple[str, int]) -> Finding:
    age = age_text(standing.since_s)
    if standing.hub != hub:
        old_hub = f"the hub {standing.hub}" if standing.hub else "no hub"
        what, pid = host
        restart_hint = "close the dashboard (q) and open it again" if what == "dashboard" else "restart it"
        started_with = f"the {what or 'daemon'} was started with {old_hub}"
        fact = f"the hub is now {hub}, but {started_with}: {restart_hint}"
        step = "sot-tui" if what == "dashboard" else f"kill {pid} && sot-tui" if pid else "sot-tui service status"
        return Finding(Level.FAULT, "link", fact, step)
    if standing.up:
        return Finding(Level.OK, "link", f"connected to {hub} for {age}")
    if not standing.why:
        return Finding(Level.WARN, "link", f"connecting to {hub}", "sot-tui doctor")
    retry = f"next try in {standing.next_try_s} s" if standing.next_try_s else "trying again now"
    fact = f"disconnected from {hub} for {age}: {standing.why}; {retry}"
    if standing.why.startswith("hello refused"):
        return Finding(Level.FAULT, "link", fact, f"ssh -- {word(hub)} sot-tui doctor")
    target, bridge = wire.bridge_command(Remote(hub, ""), shared=())[-2:]
    return Finding(Level.FAULT, "link", fact, f"ssh -o BatchMode=yes -- {word(target)} {word(f'{bridge} </dev/null')}")


def _of_others(standing: LinkStanding) -> Finding:
    linked = f"linked: {', '.join(standing.linked) or 'none'}"
    if not standing.missing:
        return Finding(Level.OK, "links", linked)
    fact = f"not linked: {', '.join(standing.missing)}; {linked}"
    return Finding(Level.WARN, "links", fact, f"ssh -- {word(standing.missing[0])} sot-tui doctor")


class Service(NamedTuple):
    """The facts about the daemon's service file that `doctor` reports on."""

    path: str
    stand: Stands
    lacks: tuple[str, ...] = ()
    """Settings that protect rows and are missing from the file."""
    enabled: bool = False
    lingers: bool | None = None
    """Whether the service keeps running after logout; None if unknown or not applicable."""
    fault: str = ""
    """Why the file could not be inspected."""
    sender: str = ""
    """Describes whether its daemon can send push notifications; empty if none are configured."""
    left_out: str = ""
    """A message about secrets that the file cannot include; empty if there are none."""


def of_service(facts: Service) -> tuple[Finding, ...]:
    """Report whether rows survive the daemon, and both survive a logout. Having no service is fine."""
    what = "service"
    if facts.fault:
        return (Finding(Level.WARN, what, facts.fault, f"ls -l {word(facts.path)}"),)
    if facts.stand is Stands.MISSING:
        fact = "none is installed: the dashboard acts as the daemon, and starts `sotd run` if you quit while agents run"
        return (Finding(Level.OK, what, fact, quiet=True),)
    by_hand = facts.stand in {Stands.FOREIGN, Stands.CHANGED}
    install = f"sot-tui service install{' --force' if by_hand else ''}"
    findings = [
        Finding(_WITHOUT[setting][0], what, f"{facts.path} lacks {setting}: {_WITHOUT[setting][1]}", install)
        for setting in facts.lacks
    ]
    if facts.stand is Stands.OLDER:
        findings.append(Finding(Level.WARN, what, f"{facts.path} is {facts.stand.value}", install))
    if not findings:
        pushes = f"; its daemon {facts.sender}" if facts.sender else ""
        findings.append(Finding(Level.OK, what, f"{facts.path}{', enabled' if facts.enabled else ''}{pushes}"))
    if facts.left_out:
        findings.append(Finding(Level.WARN, what, facts.left_out, "sot-tui service install"))
    if facts.lingers is False:
        fact = "linger is off, so the daemon and its agents end at your last logout"
        findings.append(Finding(Level.WARN, "linger", fact, "loginctl enable-linger"))
    elif facts.lingers:
        findings.append(Finding(Level.OK, "linger", "linger is on, so the daemon keeps running after you log out"))
    return tuple(findings)


def _service(home: Home) -> Service:
    path = "the service file"
    try:
        service_file = services.service(os.environ, services.daemon_command())
        path, status = service_file.path, services.look(home.disk, service_file)
        systemd = service_file.manager is services.Manager.SYSTEMD
        lacks = () if status.stand is services.Stand.MISSING else services.lacks(home.disk, service_file, status.text)
        lingers = services.lingers(home.disk) if systemd else None
        exists = status.stand is not services.Stand.MISSING
        sends = services.sender(home.disk, service_file, status.text) if exists else services.Sender.NONE
        sender = "" if sends is services.Sender.NONE else sends.value
        secrets = services.left_out(os.environ) if exists else ()
        secrets_note = services.said_of(secrets) if secrets else ""
        return Service(path, status.stand, lacks, status.enabled, lingers, sender=sender, left_out=secrets_note)
    except SotError as error:
        return Service(path, services.Stand.FOREIGN, fault=error.sentence)
