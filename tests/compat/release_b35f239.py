"""Release b35f239: its programs, and a home folder as it left it. The files in `data/` never change.

The home comes from real work with Claude Code, Codex and gh, in five worktrees of the project `shop`:

* `login` was merged by the queue, `tax` failed its check there, and `scrap` was discarded.
* `docs` (Codex) has a pull request with one handled comment and one new one.
* `coupons` has a base, arguments, a name, a review, two queued prompts and a draft. It was killed during a turn.

A second machine, atlas, has its home in `~/atlas` and runs one shell.
"""

import json
import os
import re
import signal
import subprocess
import sys
import sysconfig
import time
import venv
from contextlib import suppress
from datetime import datetime, timedelta

import pytest

from sot_tui.base import processes
from sot_tui.base.process_proof import SystemProcessInfo
from tests.compat.release import DATA, archive
from tests.compat.release_59f187a import FAKE_PROGRAM, OLD_ROOT, adapt_search_index, sha
from tests.support.machine import until

COUPONS, DOCS, TAX = (f"shop-wt-{name}-fixbox" for name in ("coupons", "docs", "tax"))
_PACKED_AT = 1798432070
_SEAL = re.compile(r"(?s)(.*)(<!-- written by sot-tui hooks install; sha256 )\w+( -->)(.*)")
_FAKE_SSH = """#!/bin/bash
case " $* " in *" -G "* | *" -O "*) exit ;; *" ann@atlas.example "*) ;; *) exit 255 ;; esac
cd ~/atlas || exit 255
export HOME=$PWD XDG_RUNTIME_DIR=$XDG_RUNTIME_DIR/atlas SOT_SELF_HOST=atlas SOT_COMM_TEST_HOST=atlas
mkdir -pm 700 "$XDG_RUNTIME_DIR"
exec sh -c "${@: -1}"
"""


def _shift_times(text, secs):
    """Move every time of the recording forward, so that nothing expires as the fixture ages."""
    text = re.sub(r"\b179843\d{4}\b", lambda match: str(int(match[0]) + secs), text)
    shift = timedelta(seconds=secs)
    return re.sub(r"2026-12-28T\d\d:\d\d:\d\d", lambda at: (datetime.fromisoformat(at[0]) + shift).isoformat(), text)


def _renew_seal(text):
    if not (seal := _SEAL.fullmatch(text)):
        return text
    body, prefix, suffix, tail = seal.groups()
    return body + prefix + sha(body if tail == "\n" else f"{body}\0{tail}") + suffix + tail


def unpack(root):
    """Unpack the fixture into `root`/home as if it had been written there a moment ago, and return its ids."""
    subprocess.run(["tar", "--no-same-owner", "-xpmzf", DATA / "b35f239/state.tar.gz"], cwd=root, check=True)
    home, age = root / "home", int(time.time()) - _PACKED_AT
    replacements = {
        OLD_ROOT: str(root),
        OLD_ROOT.replace("/", "-"): re.sub("[^A-Za-z0-9]", "-", str(root)),
        "/mnt/venv/bin": os.path.realpath(os.path.dirname(sys.executable)),
        "/mnt/bin": f"{home}/.local/bin",
        "0123456789abcdef" * 2: SystemProcessInfo().machine_id(),
    }
    for hashed in (".sot-comm", "src/worktrees/shop-wt-coupons", "src/shop/.git"):  # they name folders of the state
        replacements[sha(f"{OLD_ROOT}/home/{hashed}")[:16]] = sha(f"{home}/{hashed}")[:16]
    pattern = re.compile("|".join(map(re.escape, replacements)))

    def adapt(text):
        return pattern.sub(lambda match: replacements[match[0]], text)

    for path in sorted(home.rglob("*"), reverse=True):
        if path.is_symlink():
            target = adapt(os.readlink(path))
            path.unlink()
            path.symlink_to(target)
        elif path.is_dir():
            path.rename(path.with_name(adapt(path.name)))
        elif path.name == "inbox-lock-manager":  # it names a file system
            path.unlink()
        else:
            with suppress(UnicodeDecodeError):
                path.write_bytes(_renew_seal(adapt(_shift_times(path.read_bytes().decode(), age))).encode())
    for path in home.glob(".local/state/sot/tui/reviews/*/worktree.json"):
        worktree = json.loads(path.read_text())
        os.utime(worktree["marker"], ns=(int(worktree["modified_ns"]),) * 2)
    ids = json.loads((root / "ids.json").read_text())
    adapt_search_index(home, ids, adapt)
    return ids


@pytest.fixture
def shop(machine, monkeypatch):
    """Return a machine with that release's home folder, fake agents, a fake ssh, and a gh that is offline."""
    for name in ("SOT_COMM_HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "EDITOR", "VISUAL"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("GH_HOST", "github.localhost")
    for name in ("SOT_SELF_HOST", "SOT_COMM_TEST_HOST"):
        monkeypatch.setenv(name, "fixbox")
    machine.ids, machine.project = unpack(machine.folder), machine.home / "src/shop"
    programs = {"claude": FAKE_PROGRAM, "codex": FAKE_PROGRAM, "ssh": _FAKE_SSH, "gh": "#!/bin/sh\nexit 1\n"}
    for name, script in programs.items():
        machine.write(f".local/bin/{name}", script).chmod(0o700)
    for name in ("sot-tui", "sotd"):
        (machine.home / ".local/bin" / name).symlink_to(machine.commands / name)
    yield machine
    machine.write(".local/bin/ssh", "#!/bin/sh\nexit 255\n")  # or an open dashboard would start atlas again
    on_atlas = {"HOME": f"{machine.home}/atlas"}
    while pids := [p for p in processes.list_all_pids() if processes.read_selected_env_vars(p, ["HOME"]) == on_atlas]:
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


def wait_for_agent(machine, handle, condition):
    """Return an agent's entry in the daemon's list, once it meets the condition."""

    def entries():
        return [entry for entry in machine.ask("tui.fleet")["agents"] if entry["handle"] == handle]

    return until(lambda: next(filter(condition, entries()), None), entries)


@pytest.fixture(scope="session")
def old_commands(tmp_path_factory):
    """Return the `bin` folder of an install of that release, which shares our libraries.

    It needs an environment of its own, because capsules and workers ignore PYTHONPATH.
    """
    folder = tmp_path_factory.mktemp("b35f239")
    source = archive("b35f239", folder / "source")
    venv.create(folder, symlinks=True)
    (libraries,) = folder.glob("lib/*/site-packages")
    (libraries / "release.pth").write_text(f"{source}\n{sysconfig.get_path('purelib')}\n")
    for name, module in (("sot-tui", "cli"), ("sotd", "sotd")):
        script = folder / "bin" / name
        script.write_text(f"#!{folder}/bin/python\nfrom sot_tui.{module} import main\nraise SystemExit(main())\n")
        script.chmod(0o700)
    assert "b35f239" in subprocess.check_output([folder / "bin/sot-tui", "--version"], text=True)
    return folder / "bin"
