"""Adds a remote machine: connects to it, installs sot-tui if asked, starts its daemon and saves it in the list.

Both `sot-tui machine add` and the dashboard use this module. Its functions block.

sot-tui is on no package index, so its files are sent over ssh as a wheel, the only way to get exactly the same version.
The remote machine downloads the dependencies itself. Root is not needed: an existing pipx or uv installation is
replaced, and otherwise sot-tui gets its own virtualenv.
"""

import os
from collections.abc import Iterator, Mapping
lazy import base64
lazy import hashlib
lazy import io
lazy import select
lazy import zipfile
lazy from importlib import metadata

from sot_tui.base import about
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client import endpoints, rpc
from sot_tui.client.machines import releases, ssh, stored
from sot_tui.client.machines.daemon_connection import LOGIN_SECS, RemoteDaemonConnection
from sot_tui.client.machines.status import MachineNeedsUpgrade, NotInstalledOnMachine
from sot_tui.client.machines.stored import RemoteMachine
from sot_tui.comm import names
lazy from sot_tui.comm.home import CommHome

LOCATION = "~/.local/share/sot-tui"
"""Where a first installation goes on the other machine."""
INSTALL_SECS = 900.0
_INSTALLED = "installed: "
_WHEEL_FIELDS = "Wheel-Version: 1.0\nGenerator: sot-tui\nRoot-Is-Purelib: true\nTag: py3-none-any"
_OUTPUT_BYTES = 1 << 13
_PACKAGE = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

_SCRIPT = rf"""
exec 2>&1;
folder=$(mktemp -d) || exit; trap "rm -rf \"$folder\"" EXIT;
wheel="$folder/$1"; cat >"$wheel" || exit;
bin="$HOME/.local/bin"; venv="$HOME/.local/share/sot-tui"; program="$bin/sot-tui";
PATH="$PATH:$bin:$HOME/.cargo/bin:/opt/homebrew/bin:/usr/local/bin";
is_new_enough() {{ "$1" -c "import sys; sys.exit(sys.version_info < (3, 15))" 2>/dev/null; }};
install_in_venv() {{
  for python in python3 python3.15; do
    if is_new_enough "$python" && "$python" -c "import ensurepip" 2>/dev/null; then
      "$python" -m venv "$venv" && "$venv/bin/python" -m pip install -q --disable-pip-version-check "$wheel"; return;
    fi;
  done;
  command -v uv >/dev/null || {{ echo "it needs Python 3.15 or newer with its venv module, or uv"; return 1; }};
  uv venv -q --allow-existing --python ">=3.15" "$venv" && uv pip install -q --python "$venv" "$wheel";
}};
target=$(readlink "$program");
case $target in
  */pipx/*)
    if ! is_new_enough "$(dirname "$target")/python"; then
      echo "pipx runs it on a Python before 3.15, so first run this there: pipx uninstall sot-tui"; exit 1;
    fi;
    pipx install --force "$wheel" || exit;;
  */uv/tools/*) uv tool install -q --force --reinstall --python ">=3.15" "$wheel" || exit;;
  *)
    if [ -d "$venv" ] && ! is_new_enough "$venv/bin/python"; then
      rm -rf "$venv.old"; mv "$venv" "$venv.old" || exit;
      install_in_venv || {{ rm -rf "$venv"; mv "$venv.old" "$venv"; exit 1; }};
    else
      install_in_venv || exit;
    fi;
    rm -rf "$venv.old";
    mkdir -p "$bin";
    if [ -L "$program" ] || [ ! -e "$program" ]; then
      ln -sf "$venv/bin/sot-tui" "$program";
    else
      program="$venv/bin/sot-tui";
    fi;
    [ -e "$bin/sotd" ] || ln -sf "$venv/bin/sotd" "$bin/sotd";;
esac;
echo; echo "{_INSTALLED}$program"
"""
"""Reads the wheel from stdin; `$1` is its file name. It is sent as one line, because tcsh cannot pass on a break.

`venv` does not change an environment's Python. So one that is too old is set aside, and put back after a failure.
"""


class AddedMachine(Record):
    """A remote machine that has just been added, and the version of sot-tui that its daemon runs."""

    machine: RemoteMachine
    version: str

    @property
    def is_same_version(self) -> bool:
        return self.version == about.get_package_version()


def add_machine(
    home: CommHome,
    environ: Mapping[str, str],
    machine: RemoteMachine,
    *,
    may_prompt: bool = False,
    install: bool = False,
) -> AddedMachine:
    """Add a remote machine, or check one that was added before. Nothing is stored unless its daemon answers.

    With `may_prompt`, ssh may prompt on the terminal. With `install`, the running version of sot-tui is installed on
    the machine first, but never over a later release, whose data it could not read. Raises NotInstalledOnMachine if a
    retry with `install` would help, LoginFailed if one with `may_prompt` might, and otherwise SotError or OSError.
    """
    listed = stored.list_machines(home, environ)
    stored.raise_if_machine_cannot_be_added(listed, machine)
    known_program = next((old.program for old in listed if old.target == machine.target), "")
    machine = machine.replace(program=known_program)
    installed = ssh.read_installed_version(home, environ, machine, may_prompt=may_prompt)
    try:
        if installed:
            releases.require_same_release(machine, installed)
    except NotInstalledOnMachine:
        if not install:
            raise
    if install:
        machine = machine.replace(program=install_this_version(home, environ, machine, may_prompt=may_prompt))
    with RemoteDaemonConnection(home, environ, machine, login_secs=None if may_prompt else LOGIN_SECS) as session:
        try:
            daemon = session.connect()
        except NotInstalledOnMachine as error:
            if not (install or installed):
                raise
            # Connecting replaces a daemon, but not a dashboard that runs the agents there.
            advice = session.last_warning or "close any dashboard, and run `sotd restart`"
            raise MachineNeedsUpgrade(f"sot-tui {about.RELEASE} is installed. On {machine.name}: {advice}") from error
    if daemon.session == _query_local_engine_session_id(home, environ):
        raise RefusedError(f"{machine.target} is this machine, whose agents are already listed")
    machine = machine.replace(program=session.program if ssh.is_safe_program_path(session.program) else "")
    stored.save_machine(home, environ, machine)
    return AddedMachine(machine, daemon.version)


def _query_local_engine_session_id(home: CommHome, environ: Mapping[str, str]) -> object:
    """Return the id that identifies the current run of the local engine, or None if no engine answers."""
    endpoint = endpoints.find_running_engine(home, environ)
    caller = rpc.build_client_identity(environ, names.get_configured_host_name(environ, home.procs), "")
    reply = rpc.send_request(home.clock, endpoint, caller, "hello", {}, 2.0) if endpoint else None
    return reply.payload.get("session_id") if isinstance(reply, rpc.DaemonResponse) else None


def install_this_version(
    home: CommHome, environ: Mapping[str, str], machine: RemoteMachine, *, may_prompt: bool
) -> str:
    """Install sot-tui on a remote machine and return the path of the installed program.

    Raises RefusedError, or its subclass MachineUnreachable.
    """
    name, wheel = build_wheel()
    command = " ".join(map(ssh.quote_for_login_shell, ("sh", "-c", " ".join(_SCRIPT.split()), "sh", name)))
    unsent = memoryview(wheel)
    output = b""
    deadline = home.clock.monotonic() + INSTALL_SECS
    with ssh.start_ssh(home, environ, machine, command, may_prompt=may_prompt) as process:
        assert process.stdin and process.stdout and process.stderr  # noqa: S101, PT018  (for mypy)
        outputs = [process.stderr, process.stdout]
        try:
            # The wheel is written while the output is read, so that neither side blocks on a full pipe.
            while process.stdout in outputs:
                remaining = deadline - home.clock.monotonic()
                if remaining <= 0:
                    break
                readable, writable, _ = select.select(outputs, [process.stdin] if unsent else [], [], remaining)
                for pipe in readable:
                    chunk = os.read(pipe.fileno(), _OUTPUT_BYTES)
                    output = (output + chunk)[-_OUTPUT_BYTES:]
                    if not chunk:
                        outputs.remove(pipe)
                if writable:
                    unsent = _write_chunk_to_pipe(process.stdin.fileno(), unsent)
                    if not unsent:
                        process.stdin.close()
        finally:
            process.kill()
    lines = [line for line in output.decode("utf-8", "replace").splitlines() if line.strip()]
    path = next((line.removeprefix(_INSTALLED) for line in lines if line.startswith(_INSTALLED)), "")
    if path:
        return path
    error = ssh.build_ssh_exit_error(machine, ssh.SSH_FAILED, output)
    raise type(error)(f"sot-tui could not be installed on {machine.name}: {sanitize_line(error.message, 300)}")


def _write_chunk_to_pipe(descriptor: int, data: memoryview) -> memoryview:
    """Write one chunk to a ready pipe without blocking. Return the unwritten bytes, or b"" if the pipe is closed."""
    try:
        # 512 bytes is the least that POSIX lets a writable pipe accept.
        return data[os.write(descriptor, data[:512]) :]
    except BrokenPipeError:
        return data[:0]


def build_wheel() -> tuple[str, bytes]:
    """Return the file name and contents of a wheel with the running version. Raises RefusedError or OSError."""
    try:
        installed = metadata.distribution("sot-tui")
    except metadata.PackageNotFoundError:
        raise RefusedError("this copy of sot-tui is not installed, so it cannot be installed elsewhere") from None
    release = f"sot_tui-{about.get_package_version()}"
    fields = ["Metadata-Version: 2.1", "Name: sot-tui", f"Version: {about.get_package_version()}"]
    for key in ("Requires-Python", "Requires-Dist", "Provides-Extra"):
        fields += [f"{key}: {value}" for value in installed.metadata.get_all(key) or ()]
    texts = {
        "sot_tui/COMMIT": about.read_build_commit(),
        "sot_tui/COMMIT_TIME": about.read_commit_time(),
        f"{release}.dist-info/METADATA": "\n".join(fields),
        f"{release}.dist-info/WHEEL": _WHEEL_FIELDS,
        f"{release}.dist-info/entry_points.txt": installed.read_text("entry_points.txt") or "",
    }
    files = dict(_read_package_files()) | {name: f"{text}\n".encode() for name, text in texts.items()}
    record = ""
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as wheel:
        for name, data in files.items():
            wheel.writestr(name, data)
            digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
            record += f"{name},sha256={digest},{len(data)}\n"
        wheel.writestr(f"{release}.dist-info/RECORD", f"{record}{release}.dist-info/RECORD,,\n")
    return f"{release}-py3-none-any.whl", archive.getvalue()


def _read_package_files() -> Iterator[tuple[str, bytes]]:
    for folder, subfolders, files in os.walk(_PACKAGE):
        subfolders[:] = sorted(set(subfolders) - {"__pycache__"})
        for name in sorted(files):
            with open(f"{folder}/{name}", "rb") as file:
                yield os.path.relpath(f"{folder}/{name}", os.path.dirname(_PACKAGE)), file.read()
