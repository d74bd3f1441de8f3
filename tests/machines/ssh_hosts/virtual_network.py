"""Isolated hosts on one computer, each a set of Linux namespaces with its own network, host name and processes.

Each host has its own comm home, machine id, boot id, runtime folder and a real `sshd`. Hosts reach each other only over
virtual Ethernet links. The real system's files are not changed: a host's own files are mounted over /etc, /run and
/proc inside its namespace. When a host's first process exits, all its processes end. This needs root and a kernel that
allows namespaces; `why_unsupported` reports the system's error otherwise.
"""

import base64
import json
import os
import signal
import socket
import subprocess
import sys
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from sot_tui.base.clock import format_timestamp
from tests.support.control_client import hello, request
from tests.support.forking import preloaded
from tests.support.polling import until

DEADLINE_S = 60.0
_BIN = os.path.dirname(sys.executable)
_DAEMON = [f"{_BIN}/sotd", "run"]
_NET = "10.77.0"
_UNSHARE = ("unshare", "--net", "--uts", "--mount", "--pid", "--fork", "--kill-child")

_INIT_SCRIPT = r"""
set -e
mount --make-rprivate /
mount -t proc proc /proc
hostname "$NAME"
mount --bind "$OWN/machine-id" /etc/machine-id
mount --bind "$OWN/boot-id" /proc/sys/kernel/random/boot_id
mount --bind "$OWN/hosts" /etc/hosts
mount --bind "$OWN/ssh" /etc/ssh
mount -t tmpfs -o mode=755 tmpfs /run
[ -z "$SHARED" ] || mount -t tmpfs -o mode=700 tmpfs "$SHARED"
mkdir -p -m 755 /run/sshd /run/user
mkdir -p -m 700 "/run/user/$(id -u)"
ip link set lo up
echo made
while read -r word; do [ "$word" = go ] && break; done
/usr/sbin/sshd -f /etc/ssh/sshd_config
echo up
exec sleep infinity
"""


def why_unsupported() -> str:
    """Return the error that prevents creating hosts on this computer, or "" if there is none."""
    shell = "mount --make-rprivate / && mount -t tmpfs tmpfs /run && ip link add sotx type veth peer name soty"
    result = subprocess.run([*_UNSHARE, "sh", "-c", shell], capture_output=True, text=True, check=False)
    return result.stderr.strip() or f"unshare ended with {result.returncode}" if result.returncode else ""


class VirtualHost:
    """One host of a `VirtualNetwork`."""

    def __init__(self, network: VirtualNetwork, name: str, number: int) -> None:
        """`number` is the last part of its IP address."""
        self.network = network
        self.name = name
        self.address = f"{_NET}.{number}"
        self.folder = network.folder / name
        self.comm = self.folder / "comm"
        self.env = {
            "HOME": str(self.folder / "home"),
            "SOT_COMM_HOME": str(self.comm),
            "XDG_CONFIG_HOME": str(self.folder / "config"),
            "XDG_STATE_HOME": str(self.folder / "state"),
            "XDG_RUNTIME_DIR": f"/run/user/{os.geteuid()}",
            "PATH": f"{_BIN}:/usr/sbin:/usr/bin:/sbin:/bin",
            "LANG": "C.UTF-8",
        }
        for folder in ("home", "config/sot", "state", "ssh", "work"):
            (self.folder / folder).mkdir(mode=0o700, parents=True)
        self.project = self.folder / "work"
        """The working directory for commands: the project that joined most recently."""
        self._unshare: subprocess.Popen[str] | None = None
        self.started: list[subprocess.Popen[bytes]] = []

    # -- setup and teardown --------------------------------------------------------------------------------------------

    def make(self, hosts: str, beside: VirtualHost | None = None, shared: Path | None = None) -> None:
        """Create the namespaces and their mounts. The network and sshd are started later.

        With `beside`, the host inherits that host's mounts. With `shared`, a tmpfs for both is mounted at that path.
        """
        (self.folder / "machine-id").write_text(f"{uuid.uuid4().hex}\n", encoding="ascii")
        (self.folder / "boot-id").write_text(f"{uuid.uuid4()}\n", encoding="ascii")
        (self.folder / "hosts").write_text(hosts, encoding="ascii")
        ssh = self.folder / "ssh"
        _run_checked("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", self.name, "-f", str(ssh / "host"))
        known = [
            f"{box.name} {(box.folder / 'ssh/host.pub').read_text()}" for box in self.network.boxes if box.has_host_key
        ]
        for box in self.network.boxes:
            if box.has_host_key:
                (box.folder / "ssh/known").write_text("".join(known), encoding="ascii")
        variables = " ".join(f'{name}="{value}"' for name, value in self.env.items())
        (ssh / "sshd_config").write_text(
            f"HostKey {ssh}/host\nAuthorizedKeysFile {self.network.key}.pub\nStrictModes no\nPidFile none\n"
            f"PermitRootLogin yes\nPasswordAuthentication no\nUsePAM no\nUseDNS no\nSetEnv {variables}\n",
            encoding="ascii",
        )
        (ssh / "ssh_config").write_text(
            f"IdentityFile {self.network.key}\nIdentitiesOnly yes\nUserKnownHostsFile {ssh}/known\n"
            "StrictHostKeyChecking yes\nKexAlgorithms curve25519-sha256\n",  # the default costs far more CPU
            encoding="ascii",
        )
        self._unshare = subprocess.Popen(
            [*(["nsenter", "-t", str(beside.pid), "-m", "--"] if beside else []), *_UNSHARE, "sh", "-c", _INIT_SCRIPT],
            env={**os.environ, "NAME": self.name, "OWN": str(self.folder), "SHARED": str(shared or "")},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self._expect_line("made")

    @property
    def has_host_key(self) -> bool:
        return (self.folder / "ssh/host.pub").exists()

    @property
    def pid(self) -> int:
        """The pid of the host's first process, as seen from outside its namespace."""
        assert self._unshare is not None
        return _child_of(self._unshare)

    def start_sshd(self) -> None:
        """Start sshd. Call this once the network is set up."""
        assert self._unshare is not None
        assert self._unshare.stdin is not None
        self._unshare.stdin.write("go\n")
        self._unshare.stdin.flush()
        self._expect_line("up")

    def _expect_line(self, word: str) -> None:
        assert self._unshare is not None
        assert self._unshare.stdout is not None
        assert self._unshare.stderr is not None
        line = self._unshare.stdout.readline().strip()
        assert line == word, f"{self.name}: {line} {self._unshare.stderr.read()}"

    def end(self) -> None:
        """Kill all of the host's processes."""
        if self._unshare is None:
            return
        self._unshare.kill()
        self._unshare.wait()
        for process in self.started:
            process.kill()
            process.wait()
        for stream in (self._unshare.stdin, self._unshare.stdout, self._unshare.stderr):
            if stream is not None:
                stream.close()

    # -- user actions --------------------------------------------------------------------------------------------------

    def nsenter_command(self, *args: str) -> list[str]:
        """Return a command line that runs `args` on this host."""
        return ["nsenter", "-t", str(self.pid), "-n", "-u", "-m", "-p", "--", *args]

    def ip_command(self, *args: str) -> list[str]:
        """Return an `ip` command line for this host's network. Pids in it are those outside the namespace."""
        return ["nsenter", "-t", str(self.pid), "-n", "--", "ip", *args]

    def start(self, *args: str, **options: Any) -> subprocess.Popen[bytes]:
        """Start a command on this host, without waiting for it."""
        popen_options = {"env": {**self.env, "PWD": str(self.project)}, "stdin": subprocess.DEVNULL, **options}
        process = subprocess.Popen(self.nsenter_command("env", "-C", str(self.project), *args), **popen_options)
        self.started.append(process)
        return process

    def run(self, *args: str, **options: Any) -> tuple[int, str, str]:
        """Run a command on this host, and return its exit code, stdout and stderr."""
        process = self.start(*args, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options)
        out, err = process.communicate(timeout=60)
        assert b"Traceback" not in out + err, out + err
        return process.returncode, out.decode(), err.decode()

    def ask(self, op: str, **payload: object) -> dict[str, Any]:
        """Send a request to this host's daemon through `sotd stdio-bridge`, and return the reply's payload."""
        greeting = {
            "client_id": "test",
            "protocol": 3,
            "host": self.name,
            "os_user": f"uid:{os.geteuid()}",
            "role": "cli",
        }
        frames = [
            {"v": 1, "id": n, "kind": "req", "op": o, "payload": p}
            for n, o, p in ((1, "hello", greeting), (2, op, payload))
        ]
        bridge = self.start("sotd", "stdio-bridge", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert bridge.stdin is not None
        assert bridge.stdout is not None
        bridge.stdin.write("".join(json.dumps(frame, separators=(",", ":")) + "\n" for frame in frames).encode())
        bridge.stdin.flush()
        answer: dict[str, Any] = next(
            frame["payload"] for frame in map(json.loads, iter(bridge.stdout.readline, b"")) if frame["id"] == 2
        )
        bridge.stdin.close()
        bridge.wait(timeout=60)
        bridge.stdout.close()
        return answer

    def query(self, op: str, **payload: object) -> dict[str, Any]:
        """Send a request directly to the daemon's socket. Unlike `ask`, this starts no process."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(DEADLINE_S)
            connection.connect(str(self.path(f"{self.env['XDG_RUNTIME_DIR']}/sot/sessions/sot.sock")))
            connection.sendall(hello(host=self.name) + request(op, payload))
            with connection.makefile("rb") as lines:
                return dict(next(frame["payload"] for frame in map(json.loads, lines) if frame["op"] == op))

    def linked(self) -> set[str]:
        """Return the names of the hosts whose daemons are connected to this host's daemon."""
        return set(self.query("version.query")["links"]["linked"])

    def kill_ssh(self, daemon: subprocess.Popen[bytes]) -> None:
        """Kill the ssh process through which a daemon is connected to another host."""
        pid = _child_of(daemon)
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text(encoding="ascii").split()
        (ssh,) = (child for child in children if Path(f"/proc/{child}/comm").read_bytes() == b"ssh\n")
        os.kill(int(ssh), signal.SIGKILL)

    def start_row(self, project: str) -> str:
        """Start a shell terminal, run `sot-tui join` in it, and return the terminal's id."""
        root = self.folder / "work" / project
        root.mkdir(exist_ok=True)
        row = str(
            self.ask("workspace.create", label=project, project_root=str(root), agent="none", autostart_claude=False)[
                "workspace_id"
            ]
        )
        until(lambda: self.phase(row) == "ready", "the row is ready")
        self.type(row, "sot-tui join")
        until(lambda: f"{project}-{self.name}" in self.read_registry()["agents"], "its session has joined")
        return row

    def phase(self, row: str) -> str:
        """Return a terminal's lifecycle phase, such as `ready`."""
        rows = self.query("workspace.list")["workspaces"]
        return next(str(entry["phase"]) for entry in rows if entry["workspace_id"] == row)

    def type(self, row: str, text: str) -> None:
        """Type a line into a terminal and press Enter."""
        data = base64.b64encode(text.encode()).decode()
        assert self.ask("pty.input", workspace_id=row, data_b64=data, enter=True)["enter"] == "sent"

    def send(self, to: str, text: str) -> str:
        """Send a message from the session that `join` created, and return the last line of the output."""
        _, out, err = self.run("sot-tui", "send", f"@{to}", text)
        return (out.strip() or err.strip()).splitlines()[-1]

    def daemon(self) -> subprocess.Popen[bytes]:
        """Start the daemon and wait until it accepts connections."""
        log = self.folder / "sotd.out"
        with log.open("wb") as out:
            streams = {"stdin": subprocess.DEVNULL, "stdout": out, "stderr": out}
            env = {**self.env, "PWD": str(self.project)}
            if started := preloaded.fork_into_namespaces(self.pid, _DAEMON, cwd=self.project, env=env, **streams):
                self.started.append(started)
            else:
                started = self.start(*_DAEMON, **streams)
        serves = b"sotd: serving "
        until(lambda: serves in log.read_bytes() or started.poll() is not None, f"{self.name}'s daemon serves", 60)
        assert serves in log.read_bytes(), log.read_bytes()
        return started

    def signal(self, started: subprocess.Popen[bytes], number: int) -> None:
        """Send a signal to the command itself instead of its `nsenter` wrapper."""
        os.kill(_child_of(started), number)

    def join(self, project: str) -> str:
        """Run `sot-tui join` in a project folder, and return the session's handle."""
        self.project = self.folder / "work" / project
        self.project.mkdir(exist_ok=True)
        code, out, err = self.run("sot-tui", "join")
        assert code == 0, out + err
        return f"{project}-{self.name}"

    def topology(self, text: str) -> None:
        (self.folder / "config/sot/hosts.toml").write_text(text, encoding="utf-8")

    # -- files ---------------------------------------------------------------------------------------------------------

    def path(self, path: Path | str) -> Path:
        """Translate a path on this host to the path at which the test process can open it."""
        return Path(f"/proc/{self.pid}/root{path}")

    def inbox(self, handle: str) -> list[dict[str, Any]]:
        """Return the messages in an inbox, parsed without the product's code."""
        try:
            data = self.path(self.comm / "inbox" / f"{handle}.jsonl").read_bytes()
        except FileNotFoundError:
            return []
        return [json.loads(line) for line in data.splitlines()]

    def read_registry(self) -> dict[str, Any]:
        registry: dict[str, Any] = json.loads(self.path(self.comm / "registry.json").read_bytes())
        return registry

    def add_remote_entry(self, handle: str, host: str) -> None:
        """Add a registry entry for a session on another host, as a join on that host would."""
        agents = self.read_registry()["agents"]
        template = next(iter(agents.values()))
        entry = {**template, "host": host, "root": "/elsewhere", "last_seen": format_timestamp(time.time())}
        self.write_agents({**agents, handle: entry})

    def write_agents(self, agents: dict[str, Any]) -> None:
        """Replace the registry's entries atomically."""
        draft = self.path(self.comm / "draft")
        draft.write_text(json.dumps({**self.read_registry(), "agents": agents}), encoding="utf-8")
        draft.chmod(0o600)
        draft.rename(self.path(self.comm / "registry.json"))


class VirtualNetwork:
    """A set of hosts and the virtual Ethernet links between them."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.key = folder / "key"
        self.boxes: list[VirtualHost] = []
        _run_checked("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "person", "-f", str(self.key))

    def make(self, *names: str, sharing: tuple[str, ...] = ()) -> list[VirtualHost]:
        """Create hosts with these names, each linked to the first. Those in `sharing` also share its comm home.

        The shared file system has no known lock manager, so only the hub writes to it directly.
        """
        self.boxes = [VirtualHost(self, name, number) for number, name in enumerate(names, 1)]
        shared = self.folder / "shared" if sharing else None
        if shared:
            shared.mkdir()
            for box in self.boxes:
                if box.name in (names[0], *sharing):
                    box.comm = shared / "comm"
                    box.env["SOT_COMM_HOME"] = str(box.comm)
        hosts = "127.0.0.1 localhost\n" + "".join(f"{box.address} {box.name}\n" for box in self.boxes)
        first, *others = self.boxes
        first.make(hosts, shared=shared)
        for box in others:
            box.make(hosts, beside=first if box.name in sharing else None)
        _run_checked(*first.ip_command("link", "add", "bridge0", "type", "bridge"))
        _run_checked(*first.ip_command("address", "add", f"{first.address}/24", "dev", "bridge0"))
        _run_checked(*first.ip_command("link", "set", "bridge0", "up"))
        for box in others:
            cable = f"to-{box.name}"
            _run_checked(
                *first.ip_command("link", "add", cable, "type", "veth", "peer", "name", "eth0", "netns", str(box.pid))
            )
            _run_checked(*first.ip_command("link", "set", cable, "master", "bridge0", "up"))
            _run_checked(*box.ip_command("address", "add", f"{box.address}/24", "dev", "eth0"))
            _run_checked(*box.ip_command("link", "set", "eth0", "up"))
        for box in self.boxes:
            box.start_sshd()
        return self.boxes

    def disconnect(self, box: VirtualHost) -> None:
        """Take a host's network link down. Packets are dropped, and neither end gets an error."""
        _run_checked(*self.boxes[0].ip_command("link", "set", f"to-{box.name}", "down"))

    def reconnect(self, box: VirtualHost) -> None:
        """Bring a host's network link up again."""
        _run_checked(*self.boxes[0].ip_command("link", "set", f"to-{box.name}", "up"))

    def end(self) -> None:
        """Kill the processes of all hosts."""
        for box in self.boxes:
            with suppress(OSError):
                box.end()


def send_until_filed(send: Callable[[str], str], inbox: Callable[[], list[str]]) -> None:
    """Send messages until one is delivered, then check every result against the inbox.

    Each attempt has a unique text, because a send that timed out may still have been delivered.
    """
    answers: dict[str, str] = {}

    def is_filed() -> bool:
        text = f"after {len(answers)}"
        answers[text] = send(text)
        return answers[text].startswith("filed -> ")

    until(is_filed, "mail goes through again", 2 * DEADLINE_S, pause=0.5, max_pause=0.5)
    messages = inbox()
    for text, result in answers.items():
        allowed = {0, 1} if "did not answer" in result else {int(result.startswith("filed -> "))}
        assert messages.count(text) in allowed, (answers, messages)


def _child_of(process: subprocess.Popen[Any]) -> int:
    if process.args == _DAEMON:
        return process.pid  # it was forked into the namespaces, without `nsenter`
    children = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text(encoding="ascii").split()
    return int(children[0])


def _run_checked(*args: str) -> None:
    result = subprocess.run(args, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{' '.join(args)}: {result.stderr}"
