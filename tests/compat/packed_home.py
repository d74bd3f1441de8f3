"""Unpacks a home folder that a release wrote, and adapts it to this place, machine and time.

`ids.json` in each archive has the ids of the conversations, and may list what else needs adapting:

* `hashed`: the texts whose SHA-256 names a file or folder.
* `modified_ns`: the files whose exact time the release recorded.
"""

import json
import os
import re
import subprocess
import sys
import time
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from sot_tui.base.process_proof import SystemProcessInfo
from tests.compat.release import DATA
from tests.compat.release_59f187a import OLD_ROOT, adapt_search_index, sha
from tests.support.polling import until

_SEAL = re.compile(r"(?s)(.*)(<!-- written by sot-tui hooks install; sha256 )\w+( -->)(.*)")
# These match the days on which the homes were written. A home from a later day needs wider patterns.
_RECORDED_EPOCH = re.compile(r"\b179[89]\d{6}\b")
_RECORDED_DATE = re.compile(r"(?:2026-12-[23]|2027-01-0)\dT\d\d:\d\d:\d\d")


def _shift_times(text, secs):
    """Move every time of the recording forward, so that nothing expires as the fixture ages."""
    text = _RECORDED_EPOCH.sub(lambda match: str(int(match[0]) + secs), text)
    shift = timedelta(seconds=secs)
    return _RECORDED_DATE.sub(lambda at: (datetime.fromisoformat(at[0]) + shift).isoformat(), text)


def _renew_seal(text):
    seal = _SEAL.fullmatch(text)
    if not seal:
        return text
    body, prefix, suffix, tail = seal.groups()
    return body + prefix + sha(body if tail == "\n" else f"{body}\0{tail}") + suffix + tail


def unpack_home(release, root, packed_at, hashed=()):
    """Unpack a release's home into `root`/home as if it had been written there a moment ago, and return its ids."""
    packed_on = datetime.fromtimestamp(packed_at, UTC).isoformat()
    has_known_times = _RECORDED_DATE.match(packed_on) and _RECORDED_EPOCH.match(str(packed_at))
    assert has_known_times, "the times in this home would not be moved, so it would expire"
    subprocess.run(["tar", "--no-same-owner", "-xpmzf", DATA / release / "state.tar.gz"], cwd=root, check=True)
    home = root / "home"
    age = int(time.time()) - packed_at
    ids = json.loads((root / "ids.json").read_text())
    replacements = {
        OLD_ROOT: str(root),
        OLD_ROOT.replace("/", "-"): re.sub("[^A-Za-z0-9]", "-", str(root)),
        "/mnt/venv/bin": os.path.realpath(os.path.dirname(sys.executable)),
        "/mnt/bin": f"{home}/.local/bin",
        "0123456789abcdef" * 2: SystemProcessInfo().machine_id(),
    }
    for text in (*hashed, *ids.get("hashed", ())):
        old = sha(text)
        new = sha(text.replace(OLD_ROOT, str(root)))
        replacements |= {old: new, old[:16]: new[:16]}
    pattern = re.compile("|".join(map(re.escape, replacements)))

    def adapt(text):
        return pattern.sub(lambda match: replacements[match[0]], text)

    for path in sorted(home.rglob("*"), reverse=True):
        if path.name == "inbox-lock-manager":  # it names a file system
            path.unlink()
            continue
        if path.is_symlink():
            target = adapt(os.readlink(path))
            path.unlink()
            path.symlink_to(target)
        elif path.is_file():
            with suppress(UnicodeDecodeError):
                path.write_bytes(_renew_seal(adapt(_shift_times(path.read_bytes().decode(), age))).encode())
        name = adapt(path.name)
        if name != path.name:
            path.rename(path.with_name(name))
    reviewed = [json.loads(path.read_text()) for path in home.glob(".local/state/sot/tui/reviews/*/worktree.json")]
    times = {worktree["marker"]: worktree["modified_ns"] for worktree in reviewed} | ids.get("modified_ns", {})
    for name, modified_ns in times.items():
        os.utime(home / name, ns=(int(modified_ns),) * 2)
    adapt_search_index(home, ids, adapt)
    return ids


def move_into_home(machine, monkeypatch, programs):
    """Make the machine use its unpacked home as the release did, with these scripts on its PATH."""
    for name in ("SOT_COMM_HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "EDITOR", "VISUAL"):
        monkeypatch.delenv(name, raising=False)
    for name in ("SOT_SELF_HOST", "SOT_COMM_TEST_HOST"):
        monkeypatch.setenv(name, "fixbox")
    machine.project = machine.home / "src/shop"
    for name, script in programs.items():
        machine.write(f".local/bin/{name}", script).chmod(0o700)
    for name in ("sot-tui", "sotd"):
        (machine.home / ".local/bin" / name).symlink_to(machine.commands / name)


def wait_for_agent(machine, handle, condition):
    """Return an agent's entry in the daemon's list, once it meets the condition."""

    def entries():
        return [entry for entry in machine.ask("tui.fleet")["agents"] if entry["handle"] == handle]

    return until(lambda: next(filter(condition, entries()), None), entries)


def has_result(agent):
    """A new engine says "checking" until it has confirmed that a stored result still holds."""
    return agent["check"] and agent["check"]["state"] != "checking"


def read_fleet_field(machine, name):
    """Return one of the fleet's mappings, as a newly opened dashboard gets it."""
    reply = machine.ask("tui.state")
    return json.loads(reply["json"]).get(name, {}).get("put", {})


def wait_for_fleet_field(machine, name):
    return until(lambda: read_fleet_field(machine, name))


def read_tasks(machine):
    """Return the daemon's entries for the started and the planned tasks of `shop`, by short name."""
    listed = machine.ask("tui.fleet")
    lines = (*listed.get("agents", ()), *listed.get("planned", ()))
    return {line["listed_as"].removeprefix("shop/"): line for line in lines if line["listed_as"].startswith("shop/")}


def wait_for_phases(machine, **names_by_phase):
    expected = {name: phase for phase, names in names_by_phase.items() for name in names}

    def read():
        return {name: line["phase"] for name, line in read_tasks(machine).items() if name in expected}

    until(lambda: read() == expected, read)
