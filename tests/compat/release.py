"""A home folder as the first release (5de0a98) left it. The files in `data/` record that release and never change."""

import hashlib
import json
import os
import re
import shlex
import subprocess
import sysconfig
import tarfile
import time
import venv
from pathlib import Path

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.comm.home import CommHome
from sot_tui.comm.mounts import identify_file_locking_system
from tests.support.forking import preloaded
from tests.support.programs import skip_for_missing

DATA = Path(__file__).with_name("data")
OLD_HOME = "/home/fixture/home"
OLD_MACHINE = "f" * 32


def unpack(home):
    """Unpack the fixture as if it had been written here a moment ago."""
    state_keys = [hashlib.sha256(f"{folder}/.sot-comm".encode()).hexdigest()[:16] for folder in (OLD_HOME, home)]
    with tarfile.open(DATA / "state.tar.gz") as archive:
        for member in archive:
            path = home / Path(member.name.replace(*state_keys)).relative_to("home")
            if member.isdir():
                path.mkdir(exist_ok=True)
            else:
                data = archive.extractfile(member).read().replace(OLD_HOME.encode(), bytes(home))
                data = data.replace(OLD_MACHINE.encode(), SystemProcessInfo().machine_id().encode())
                path.write_bytes(re.sub(rb'(?<="last_seen": ")[^"]+', format_timestamp(time.time()).encode(), data))
            path.chmod(member.mode)
    # The lock manager record also names the file system, so it must be rewritten for this one.
    comm = CommHome(f"{home}/.sot-comm")
    Path(comm.lock_manager_file_path).write_text(f"{identify_file_locking_system(comm)}\n{comm.procs.machine_id()}\n")


@pytest.fixture
def released(machine, monkeypatch):
    for name in ("SOT_COMM_HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME"):
        monkeypatch.delenv(name)
    monkeypatch.setenv("SOT_SELF_HOST", "fixbox")
    unpack(machine.home)
    return machine


def archive(commit, folder):
    """Extract the package of a released commit into a folder, or skip the test where git does not have it."""
    result = subprocess.run(["git", "archive", commit], cwd=Path(__file__).parents[2], capture_output=True, check=False)
    if result.returncode:
        skip_for_missing(f"sot-tui {commit} from the git history")
    folder.mkdir(exist_ok=True)
    subprocess.run(["tar", "-x", "--exclude=tests", "--exclude=snapshots"], input=result.stdout, cwd=folder, check=True)
    return folder


def install(commit, folder):
    """Install a release with its code in `folder`/source and our libraries, and return its `bin` folder.

    It needs an environment of its own, because capsules and workers ignore PYTHONPATH.
    """
    venv.create(folder, symlinks=True)
    source = archive(commit, folder / "source")
    (libraries,) = folder.glob("lib/*/site-packages")
    (libraries / "release.pth").write_text(f"{source}\n{sysconfig.get_path('purelib')}\n")
    for name, module in (("sot-tui", "cli"), ("sotd", "sotd")):
        script = folder / "bin" / name
        script.write_text(f"#!{folder}/bin/python\nfrom sot_tui.{module} import main\nraise SystemExit(main())\n")
        script.chmod(0o700)
    assert commit in subprocess.check_output([folder / "bin/sot-tui", "--version"], text=True)
    return folder / "bin"


def run(line, project="Work", stdin_text="", *, both=False, **variables):
    """Run a command line as the session in a project folder, and return its exit code and output."""
    home = Path.home()
    self_file = home / "self" / f"{project}.txt"
    env = os.environ | ({"SOT_COMM_SELF_FILE": str(self_file)} if self_file.exists() else {}) | variables
    args = shlex.split(line.replace("~/", f"{home}/").replace("$PATH", shlex.quote(env["PATH"])))
    while "=" in args[0]:
        env.update([args.pop(0).split("=", 1)])
    folder = home / "src" / project
    if args[0] == "sot-tui":
        code, out, err = preloaded.run_sot_tui(args[1:], body=stdin_text.encode(), cwd=folder, env=env)
    else:
        result = subprocess.run(args, input=stdin_text.encode(), cwd=folder, env=env, capture_output=True, check=False)
        code = result.returncode
        out = result.stdout
        err = result.stderr
    assert b"Traceback" not in err, err
    return code, (out + err if both else out or err).decode()


def document(args, project="Work"):
    return json.loads(run(f"sot-tui {args} --json", project)[1])


def key_paths(value):
    """Return the path of every key in a JSON value, like `.agents[].handle`."""
    if isinstance(value, list):
        return {f"[]{path}" for part in value for path in key_paths(part)}
    if isinstance(value, dict):
        return {f".{key}{path}" for key, part in value.items() for path in ("", *key_paths(part))}
    return set()
