"""`doctor`'s checks of the daemon, its service file, and its links to other machines."""

import os
from collections.abc import Sequence

from sot_tui.base import about, machine_name, paths
from sot_tui.base.clock import format_age
from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client import daemon_lock, endpoints, rpc, topology, versions
from sot_tui.client.endpoints import SshEndpoint
from sot_tui.client.topology import MachineTopology, NoRouteToMachine
from sot_tui.comm import mounts
from sot_tui.comm.mounts import Mount
from sot_tui.setup import probes, services
from sot_tui.setup.doctor.finding import (
    DoctorCheckInputs,
    DoctorFinding,
    FindingLevel,
    fault,
    name_process,
    ok,
    quote_for_shell,
    warn,
)
from sot_tui.setup.services import ServiceFileState as ServiceState
lazy from sot_tui.client.links import ExpectedHubLinks, LinkStatus
lazy from sot_tui.comm.home import CommHome

_MISSING_SETTING_EFFECTS = {
    "KillMode=process": (FindingLevel.FAULT, "stopping or restarting the background service ends every agent"),
    "AbandonProcessGroup": (FindingLevel.FAULT, "stopping or restarting the background service ends every agent"),
    "OOMPolicy=continue": (FindingLevel.WARN, "an agent that runs out of memory ends the background service too"),
}
"""The severity and consequence of each setting that a service file may lack."""


def check_daemon(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check the list of machines (`hosts.toml`), the daemon, and its connections to other machines."""
    home = subject.home
    host = subject.host
    if not host:
        return []
    machines = topology.read_topology(os.environ, home.disk)
    findings = list(assess_hosts_file(paths.hosts_file_path(os.environ), host, machines))
    local = endpoints.find_local_daemon(home, os.environ)
    socket = endpoints.local_socket_path(home, os.environ)
    ping_error = probes.ping_daemon(home, host, local.endpoint)
    pid = ""
    if ping_error and local.endpoint == f"unix:{socket}":  # the lock says nothing about another endpoint
        pid = daemon_lock.find_current_lock_holder(home, os.environ).pid
    findings.append(assess_daemon(local.endpoint, local.warnings, ping_error, pid))
    if not local.endpoint and os.path.exists(paths.away_marker_path(os.environ)):
        fact = "you are away, but no background service runs, so no request reaches your phone with buttons"
        findings.append(warn("away", fact, "sotd run"))
    if not ping_error:
        engine = daemon_lock.find_current_lock_holder(home, os.environ)
        findings += assess_engine_version(engine, about.get_package_version())
    if not os.environ.get("SOT_SELF_HOST"):
        findings += report_machine_was_renamed(
            host, machine_name.short_host_name(home.procs).lower(), machine_name.machine_name_file_path(os.environ)
        )
    if all(finding.level is not FindingLevel.FAULT for finding in findings):  # a fault above would only be repeated
        findings += _check_hub_and_links(home, host, machines)
    return findings


def _check_hub_and_links(
    home: CommHome, host: str, machines: MachineTopology | NoRouteToMachine | None
) -> list[DoctorFinding]:
    """Check the route to the hub, which relays mail between machines, and the daemon's links if it has any.

    A machine that is linked to a hub must be able to write the mail that arrives, so its inboxes are checked too.
    """
    hub_route = endpoints.find_hub(home, os.environ, host)
    missing_socket = ""
    hub = machines.hub if isinstance(machines, topology.MachineTopology) else ""
    if hub and hub != host and hub_route.endpoint.startswith("unix:"):
        path = hub_route.endpoint.removeprefix("unix:")
        missing_socket = "" if os.path.exists(path) else path
    findings = [assess_hub_endpoint(hub_route.endpoint, hub_route.warnings, missing_socket, hub)]
    link_probe = probes.query_machine_links(home, host)
    if link_probe is None:
        return findings
    log = paths.events_log_path(os.environ)
    holder = daemon_lock.find_current_lock_holder(home, os.environ)
    daemon_process = (holder.process_kind, int(holder.pid) if holder.pid.isdecimal() else 0)
    findings += assess_machine_links(link_probe.concern, link_probe.standing, link_probe.error, log, daemon_process)
    if (
        link_probe.concern.hub
        and not mounts.is_on_local_disk(home)
        and mounts.get_lock_manager_if_may_write_inbox(home, daemon=True) is None
    ):
        findings.append(report_unwritable_inboxes(home.path, mounts.find_comm_home_mount(home)))
    return findings


def check_service(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check the daemon's service file, without querying systemd or launchd."""
    return list(assess_daemon_service(_gather_service_diagnostics(subject.home)))


def describe_topology_role(host: str, machines: MachineTopology | NoRouteToMachine | None) -> str:
    """Describe a machine's role in `hosts.toml`, such as "the hub"; "" if it is unlisted or the file is invalid."""
    if machines is None:
        return "on its own: no other machines are set up"
    if isinstance(machines, NoRouteToMachine) or host not in machines.machines:
        return ""
    if host == machines.hub:
        return "the hub"
    kind = "a frontend" if machines.machines[host].frontend else "a box"
    return f"{kind} of the hub {machines.hub}"


def format_machine_role(role_name: str) -> str:
    """Reword a machine's role for display: "a box of <hub>" becomes "a member of <hub>".

    `info --json` prints "a box of", since scripts read its output.
    """
    return role_name.replace("a box of", "a member of", 1)


def assess_hosts_file(
    path: str, host: str, machines: MachineTopology | NoRouteToMachine | None
) -> tuple[DoctorFinding, ...]:
    """Report whether `hosts.toml` is valid and lists this machine. Both are needed to message other machines."""
    what = "topology"
    edit = f"${{EDITOR:-vi}} {quote_for_shell(path)}"
    if isinstance(machines, NoRouteToMachine):
        return (fault(what, machines.reason, edit),)
    role_name = describe_topology_role(host, machines)
    if not role_name:
        return (fault(what, f"{path} does not list this machine, {host}", edit),)
    warnings = () if machines is None else machines.warnings
    warned = (warn(what, f"{path}: {warning}", edit) for warning in warnings)
    return (
        ok(what, f"this machine is {format_machine_role(role_name)}", quiet=machines is None),
        *warned,
    )


def assess_daemon(
    endpoint: str, notes: Sequence[str], ping_error: rpc.NoResponse | None = None, pid: str = ""
) -> DoctorFinding:
    """Report whether the local daemon answers. It is fine if no daemon runs, since local messages need none.

    `ping_error` is why a listening daemon did not answer, and `pid` is the process that holds the daemon lock.
    """
    if notes:
        return fault("daemon", notes[0], "unset SOT_SPAWN_ENDPOINT")
    if ping_error and ping_error.hello_refused:  # its message already says what to change
        return warn("daemon", f"{endpoint} refuses this client: {ping_error.reason}", "sot-tui info")
    if ping_error and ping_error.other_user:
        return fault("daemon", ping_error.reason, f"ls -l {quote_for_shell(endpoint.removeprefix('unix:'))}")
    if ping_error:  # a stopped process handles SIGTERM only after SIGCONT
        step = f"kill -CONT {pid}; kill {pid}" if pid else "pgrep -af 'sotd|sot-tui'"
        return fault("daemon", f"{endpoint} does not answer: {ping_error.reason}", step)
    if endpoint:
        return ok("daemon", f"running at {endpoint}")
    return ok("daemon", "not running; it starts when you open the dashboard")


def report_machine_was_renamed(kept: str, now: str, path: str) -> tuple[DoctorFinding, ...]:
    """Explain why a renamed machine still uses its earlier host name."""
    fact = f"this machine is now called {now} and its agents keep {kept}; to switch, delete {path} and restart"
    return (ok("host name", fact),) if kept != now else ()


def assess_engine_version(engine: daemon_lock.DaemonLockHolder, installed: str) -> tuple[DoctorFinding, ...]:
    """Warn if the running engine is not the installed version."""
    if engine.version in {"", installed}:
        return ()
    fact = f"version {sanitize_line(engine.version)} is still running, and {installed} is installed"
    step = versions.format_reopen_advice(engine) if engine.process_kind == "dashboard" else versions.RESTART
    return (warn("upgrade", fact, step),)


def assess_hub_endpoint(endpoint: str, notes: Sequence[str], missing: str = "", hub: str = "") -> DoctorFinding:
    """Report how this machine reaches the hub, the daemon that relays messages between machines.

    Without `hosts.toml`, the hub is the local daemon. `hub` is the name of the hub's machine. `missing` is normally
    empty. It holds the local path to which ssh should forward the hub's socket, if nothing exists at that path.
    """
    if notes:
        return warn("relay", notes[0], "unset SOT_RELAY_ENDPOINT SOT_SPAWN_ENDPOINT")
    if missing:
        fact = f"{endpoint} does not exist: the socket of {hub} is not forwarded to this machine"
        to = f"{quote_for_shell(missing)}:$(ssh -- {quote_for_shell(hub)} sotd session-socket-path sot)"
        return fault("relay", fact, f"ssh -f -N -L {to} -- {quote_for_shell(hub)}")
    return ok("relay", endpoint or "this machine is the hub, and its background service is not running")


def assess_machine_links(
    concern: ExpectedHubLinks, standing: LinkStatus | None, error: str, log: str, host: tuple[str, int] = ("", 0)
) -> tuple[DoctorFinding, ...]:
    """Report whether this machine is connected to its hub, the daemon that relays messages between machines.

    On the hub, report the other machines' connections instead. Sessions on an unconnected machine cannot be reached.

    `standing` is the local daemon's report on its connections, or None if no daemon runs. `error` is why the daemon did
    not answer, and `log` is its log file. `host` is the kind (`daemon` or `dashboard`) and pid of the process that acts
    as the daemon.
    """
    what = "link" if concern.hub else "links"
    if error:
        return (warn(what, f"state unknown: {error}", f"tail {quote_for_shell(log)}"),)
    if standing is None:
        route = f"from {concern.hub} to agents here" if concern.hub else "to agents on other machines"
        fact = f"the background service is not running, so no messages get {route}"
        return (warn(what, fact, "sotd run"),)
    return (_assess_link_to_hub(concern.hub, standing, host),) if concern.hub else (_assess_incoming_links(standing),)


def report_unwritable_inboxes(path: str, mount: Mount | None) -> DoctorFinding:
    """Report that the inboxes may not be on a local disk, so the daemon refuses messages from other machines."""
    kind = mount.fs_type if mount is not None else "an unknown file system"
    fact = f"{path} is on {kind}, which may not be a local disk, so messages from the hub are refused"
    return fault("link", fact, "export SOT_COMM_HOME=/a/folder/on/a/local/disk")


def _assess_link_to_hub(hub: str, status: LinkStatus, host: tuple[str, int]) -> DoctorFinding:
    """Report on this machine's link to the hub, with a command that fixes or diagnoses a failure.

    `host` is the kind and the pid of the process that runs the engine. That process reads the hub's name when it
    starts, so a changed hub needs a restart.
    """
    age = format_age(status.since_s)
    if status.hub != hub:
        old_hub = f"the hub {status.hub}" if status.hub else "no hub"
        process_kind, pid = host
        restart_hint = "close the dashboard (q) and open it again" if process_kind == "dashboard" else "restart it"
        started_with = f"the {name_process(process_kind or 'daemon')} was started with {old_hub}"
        fact = f"the hub is now {hub}, but {started_with}: {restart_hint}"
        if process_kind == "dashboard":
            step = "sot-tui"
        elif pid:
            step = f"kill {pid} && sot-tui"
        else:
            step = "sot-tui service status"
        return fault("link", fact, step)
    if status.up:
        return ok("link", f"connected to {hub} for {age}")
    if not status.why:
        return warn("link", f"connecting to {hub}", "sot-tui doctor")
    retry = f"next try in {status.next_try_s} s" if status.next_try_s else "trying again now"
    fact = f"disconnected from {hub} for {age}: {status.why}; {retry}"
    if status.why.startswith(rpc.HELLO_REFUSED):
        return fault("link", fact, f"ssh -- {quote_for_shell(hub)} sot-tui doctor")
    target, bridge = rpc.build_ssh_bridge_command(SshEndpoint(hub, ""), shared=())[-2:]
    return fault(
        "link", fact, f"ssh -o BatchMode=yes -- {quote_for_shell(target)} {quote_for_shell(f'{bridge} </dev/null')}"
    )


def _assess_incoming_links(status: LinkStatus) -> DoctorFinding:
    linked = f"linked: {', '.join(status.linked) or 'none'}"
    if not status.missing:
        return ok("links", linked)
    fact = f"not linked: {', '.join(status.missing)}; {linked}"
    return warn("links", fact, f"ssh -- {quote_for_shell(status.missing[0])} sot-tui doctor")


class ServiceDiagnostics(Record):
    """The facts about the daemon's service file that `doctor` reports on."""

    path: str
    state: ServiceState
    missing_settings: tuple[str, ...] = ()
    """Settings that protect rows and are missing from the file."""
    enabled: bool = False
    lingers: bool | None = None
    """Whether the service keeps running after logout; None if unknown or not applicable."""
    error: str = ""
    """Why the file could not be inspected."""
    sender: str = ""
    """Describes whether its daemon can send push notifications; empty if none are configured."""
    omitted_secrets: str = ""
    """A message about secrets that the file cannot include; empty if there are none."""


def assess_daemon_service(facts: ServiceDiagnostics) -> tuple[DoctorFinding, ...]:
    """Report whether agent terminals survive the daemon's exit, and whether they and the daemon survive a logout.

    Having no service installed is fine.
    """
    what = "service"
    if facts.error:
        return (warn(what, facts.error, f"ls -l {quote_for_shell(facts.path)}"),)
    if facts.state is ServiceState.MISSING:
        fact = (
            "none is installed: the dashboard acts as the background service, "
            "and starts `sotd run` if you quit while agents run"
        )
        return (ok(what, fact, quiet=True),)
    by_hand = facts.state in {ServiceState.FOREIGN, ServiceState.CHANGED}
    install = f"sot-tui service install{' --force' if by_hand else ''}"
    findings = []
    for setting in facts.missing_settings:
        level, effect = _MISSING_SETTING_EFFECTS[setting]
        findings.append(DoctorFinding(level, what, f"{facts.path} lacks {setting}: {effect}", install))
    if facts.state is ServiceState.OLDER:
        findings.append(warn(what, f"{facts.path} is {facts.state.value}", install))
    if not findings:
        pushes = f"; its background service {facts.sender}" if facts.sender else ""
        findings.append(ok(what, f"{facts.path}{', enabled' if facts.enabled else ''}{pushes}"))
    if facts.omitted_secrets:
        findings.append(warn(what, facts.omitted_secrets, "sot-tui service install"))
    if facts.lingers is False:
        fact = "linger is off, so the background service and its agents end at your last logout"
        findings.append(warn("linger", fact, "loginctl enable-linger"))
    elif facts.lingers:
        findings.append(ok("linger", "linger is on, so the background service keeps running after you log out"))
    return tuple(findings)


def _gather_service_diagnostics(home: CommHome) -> ServiceDiagnostics:
    """Read what `doctor` reports about the service file. An error is returned in the result, not raised."""
    path = "the service file"
    try:
        service_file = services.build_service_file(os.environ, services.find_sotd_executable())
        path = service_file.path
        status = services.inspect_service_file(home.disk, service_file)
        systemd = service_file.manager is services.ServiceManager.SYSTEMD
        lingers = services.is_linger_enabled(home.disk) if systemd else None
        if status.state is services.ServiceFileState.MISSING:
            return ServiceDiagnostics(path, status.state, enabled=status.enabled, lingers=lingers)
        lacks = services.find_missing_keep_alive_settings(home.disk, service_file, status.text)
        sends = services.read_service_notification_state(home.disk, service_file, status.text)
        sender = "" if sends is services.ServiceNotificationState.NONE else sends.value
        secrets = services.find_omitted_secrets(os.environ)
        secrets_note = services.describe_omitted_secrets(secrets) if secrets else ""
        return ServiceDiagnostics(
            path, status.state, lacks, status.enabled, lingers, sender=sender, omitted_secrets=secrets_note
        )
    except SotError as error:
        return ServiceDiagnostics(path, services.ServiceFileState.FOREIGN, error=error.message)
