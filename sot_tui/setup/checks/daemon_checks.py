"""Checks of the daemon, its service, and its links to other boxes."""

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
"""What follows when a service file does not say this."""


def check(subject: Subject) -> list[Finding]:
    """Check the list of machines, the daemon and its links."""
    home, host = subject.home, subject.host
    if not host:
        return []
    boxes = topology.read(os.environ, home.disk)
    findings = list(of_topology(paths.topology_file(os.environ), host, boxes))
    own = endpoints.of_this_box(home, os.environ)
    socket, silence = endpoints.own_socket(home, os.environ), probes.silence_of(home, host, own.endpoint)
    pid = daemon_lock.holder(home, os.environ).pid if silence and own.endpoint == f"unix:{socket}" else ""
    findings.append(of_daemon(own.endpoint, own.notes, silence, pid))
    if not silence:
        findings += of_version(versions.running(home, os.environ, host, own.endpoint), about.version())
    if not os.environ.get("SOT_SELF_HOST"):
        findings += of_kept_name(host, machine_name.system_name(home.procs).lower(), machine_name.file(os.environ))
    if all(one.level is not Level.FAULT for one in findings):  # else its fault is told already
        way = endpoints.of_the_hub(home, os.environ, host)
        gone, hub = "", boxes.hub if isinstance(boxes, topology.Topology) else ""
        if hub and hub != host and way.endpoint.startswith("unix:"):
            path = way.endpoint.removeprefix("unix:")
            gone = "" if os.path.exists(path) else path
        findings.append(of_relay(way.endpoint, way.notes, gone, hub))
        found = probes.links_of(home, host)
        if found is not None:
            log = paths.events_log(os.environ)
            holder = daemon_lock.holder(home, os.environ)
            serves = (holder.what, int(holder.pid) if holder.pid.isdecimal() else 0)
            findings += of_links(found.concern, found.standing, found.fault, log, serves)
            if found.concern.hub and not mounts.is_on_own_disk(home) and mounts.appends_here(home, daemon=True) is None:
                findings.append(of_behind_link(home.path, mounts.home_mount(home)))
    return findings


def check_service(subject: Subject) -> list[Finding]:
    """Check the daemon's service file; the service manager is not asked."""
    return list(of_service(_service(subject.home)))


def role(host: str, found: Topology | Unlisted | None) -> str:
    """Return what a box is among the others, in words; empty when its topology does not tell."""
    if found is None:
        return "on its own: no other machines are set up"
    if isinstance(found, Unlisted) or host not in found.boxes:
        return ""
    if host == found.hub:
        return "the hub"
    kind = "a frontend" if found.boxes[host].frontend else "a box"
    return f"{kind} of the hub {found.hub}"


def describe_role(role_name: str) -> str:
    """Return a role in the user's words; `info --json` keeps the released ones."""
    return role_name.replace("a box of", "a member of", 1)


def of_topology(path: str, host: str, found: Topology | Unlisted | None) -> tuple[Finding, ...]:
    """Judge the list of boxes: one that cannot be used names no hub and gives no way to it."""
    what, edit = "topology", f"${{EDITOR:-vi}} {word(path)}"
    if isinstance(found, Unlisted):
        return (Finding(Level.FAULT, what, found.why, edit),)
    told = role(host, found)
    if not told:
        return (Finding(Level.FAULT, what, f"{path} does not list this machine, {host}", edit),)
    warnings = () if found is None else found.warnings
    warned = (Finding(Level.WARN, what, f"{path}: {warning}", edit) for warning in warnings)
    return (Finding(Level.OK, what, f"this machine is {describe_role(told)}", quiet=found is None), *warned)


def of_daemon(endpoint: str, notes: Sequence[str], silence: str = "", pid: str = "") -> Finding:
    """Judge where this box's daemon is asked; that none runs is well, for mail on this box needs none.

    `silence` is why one that listens has not answered, `pid` the process that has its duties.
    """
    if notes:
        return Finding(Level.FAULT, "daemon", notes[0], "unset SOT_SPAWN_ENDPOINT")
    if silence.startswith("hello refused"):  # what is to be set instead, it says itself
        return Finding(Level.WARN, "daemon", f"{endpoint} refuses this client: {silence}", "sot-tui info")
    if silence.endswith(peers.FOREIGN):
        return Finding(Level.FAULT, "daemon", silence, f"ls -l {word(endpoint.removeprefix('unix:'))}")
    if silence:  # one that is stopped hears nothing else
        step = f"kill -CONT {pid}; kill {pid}" if pid else "pgrep -af 'sotd|sot-tui'"
        return Finding(Level.FAULT, "daemon", f"{endpoint} does not answer: {silence}", step)
    if endpoint:
        return Finding(Level.OK, "daemon", f"running at {endpoint}")
    return Finding(Level.OK, "daemon", "not running; it starts when you open the dashboard")


def of_kept_name(kept: str, now: str, path: str) -> tuple[Finding, ...]:
    """Explain why a renamed machine still goes by its earlier name."""
    fact = f"this machine is now called {now} and its agents keep {kept}; to switch, delete {path} and restart"
    return (Finding(Level.OK, "host name", fact),) if kept != now else ()


def of_version(running: str, installed: str) -> tuple[Finding, ...]:
    """Warn of an engine that has missed an upgrade."""
    fact = f"version {running} is still running, and {installed} is installed"
    return (Finding(Level.WARN, "upgrade", fact, versions.RESTART),) if running not in {"", installed} else ()


def of_relay(endpoint: str, notes: Sequence[str], missing: str = "", hub: str = "") -> Finding:
    """Judge how the hub is asked; without a list of boxes it is this box's own daemon.

    `missing` is the path of a socket that should lead to `hub` and is not there.
    """
    if notes:
        return Finding(Level.WARN, "relay", notes[0], "unset SOT_RELAY_ENDPOINT SOT_SPAWN_ENDPOINT")
    if missing:
        fact = f"{endpoint} does not exist: the socket of {hub} is not forwarded to this machine"
        to = f"{word(missing)}:$(ssh -- {word(hub)} sotd session-socket-path sot)"
        return Finding(Level.FAULT, "relay", fact, f"ssh -f -N -L {to} -- {word(hub)}")
    return Finding(Level.OK, "relay", endpoint or "this machine is the hub, and its daemon is not running")


def of_links(
    concern: Concern, standing: LinkStanding | None, fault: str, log: str, host: tuple[str, int] = ("", 0)
) -> tuple[Finding, ...]:
    """Judge this box's link to its hub, or those of others to it; without one no box reaches the sessions behind it.

    `standing` is what its daemon says, None without one; `fault` why it does not say it; `log` where it writes; `host`
    what has the duties here, a `daemon` or a `dashboard`, and its process.
    """
    what = "link" if concern.hub else "links"
    if fault:
        return (Finding(Level.WARN, what, f"state unknown: {fault}", f"tail {word(log)}"),)
    if standing is None:
        route = f"from {concern.hub} to agents here" if concern.hub else "to agents on other machines"
        fact = f"the daemon is not running, so no messages get {route}"
        return (Finding(Level.WARN, what, fact, "sotd run"),)
    return (_of_own_link(concern.hub, standing, host),) if concern.hub else (_of_others(standing),)


def of_behind_link(path: str, mount: Mount | None) -> Finding:
    """Judge the comm home of a box whose daemon may not append there itself: it refuses whatever the hub offers it."""
    kind = mount.kind if mount is not None else "an unknown file system"
    fact = f"{path} is on {kind}, which may not be a local disk, so messages from the hub are refused"
    return Finding(Level.FAULT, "link", fact, "export SOT_COMM_HOME=/a/folder/on/a/local/disk")


def _of_own_link(hub: str, standing: LinkStanding, host: tuple[str, int]) -> Finding:
    age = age_text(standing.since_s)
    if standing.hub != hub:
        held = f"the hub {standing.hub}" if standing.hub else "no hub"
        what, pid = host
        anew = "close the dashboard (q) and open it again" if what == "dashboard" else "restart it"
        holds = f"the {what or 'daemon'} was started with {held}"
        fact = f"the hub is now {hub}, but {holds}: {anew}"
        step = "sot-tui" if what == "dashboard" else f"kill {pid} && sot-tui" if pid else "sot-tui service status"
        return Finding(Level.FAULT, "link", fact, step)
    if standing.up:
        return Finding(Level.OK, "link", f"connected to {hub} for {age}")
    if not standing.why:
        return Finding(Level.WARN, "link", f"connecting to {hub}", "sot-tui doctor")
    again = f"next try in {standing.next_try_s} s" if standing.next_try_s else "trying again now"
    fact = f"disconnected from {hub} for {age}: {standing.why}; {again}"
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
    """How the service file of the daemon stands."""

    path: str
    stand: Stands
    lacks: tuple[str, ...] = ()
    """What it has to say for the rows, and does not."""
    enabled: bool = False
    lingers: bool | None = None
    """Whether it goes on after the last logout; None where that cannot be told, or means nothing."""
    fault: str = ""
    """Why it says nothing."""
    sender: str = ""
    """Whether its daemon can push, in words."""
    left_out: str = ""
    """What of this environment's secrets it cannot hold, and what to do; empty when that is none."""


def of_service(found: Service) -> tuple[Finding, ...]:
    """Judge the service file: that no row ends with the daemon, and that both outlive a logout; none is well."""
    what = "service"
    if found.fault:
        return (Finding(Level.WARN, what, found.fault, f"ls -l {word(found.path)}"),)
    if found.stand is Stands.MISSING:
        fact = "none is installed: the dashboard acts as the daemon, and starts `sotd run` if you quit while agents run"
        return (Finding(Level.OK, what, fact, quiet=True),)
    by_hand = found.stand in {Stands.FOREIGN, Stands.CHANGED}
    install = f"sot-tui service install{' --force' if by_hand else ''}"
    findings = [
        Finding(_WITHOUT[one][0], what, f"{found.path} lacks {one}: {_WITHOUT[one][1]}", install) for one in found.lacks
    ]
    if found.stand is Stands.OLDER:
        findings.append(Finding(Level.WARN, what, f"{found.path} is {found.stand.value}", install))
    if not findings:
        pushes = f"; its daemon {found.sender}" if found.sender else ""
        findings.append(Finding(Level.OK, what, f"{found.path}{', enabled' if found.enabled else ''}{pushes}"))
    if found.left_out:
        findings.append(Finding(Level.WARN, what, found.left_out, "sot-tui service install"))
    if found.lingers is False:
        fact = "linger is off, so the daemon and its agents end at your last logout"
        findings.append(Finding(Level.WARN, "linger", fact, "loginctl enable-linger"))
    elif found.lingers:
        findings.append(Finding(Level.OK, "linger", "linger is on, so the daemon keeps running after you log out"))
    return tuple(findings)


def _service(home: Home) -> Service:
    path = "the service file"
    try:
        one = services.service(os.environ, services.daemon_command())
        path, found = one.path, services.look(home.disk, one)
        systemd = one.manager is services.Manager.SYSTEMD
        lacks = () if found.stand is services.Stand.MISSING else services.lacks(home.disk, one, found.text)
        lingers = services.lingers(home.disk) if systemd else None
        there = found.stand is not services.Stand.MISSING
        sends = services.sender(home.disk, one, found.text) if there else services.Sender.NONE
        sender = "" if sends is services.Sender.NONE else sends.value
        left = services.left_out(os.environ) if there else ()
        said = services.said_of(left) if left else ""
        return Service(path, found.stand, lacks, found.enabled, lingers, sender=sender, left_out=said)
    except SotError as error:
        return Service(path, services.Stand.FOREIGN, fault=error.sentence)
