"""After one sudo, and in a read-only home, the step that doctor names helps."""

import json
import subprocess
import sys

import pytest

pytestmark = pytest.mark.root
AS_NOBODY = """
import os
from sot_tui.cli.commands import doctor
import shlex, subprocess, hashlib, pwd, json  # that account may be unable to read this Python
doctor.main(["--json"])
os.write(1, b"\\0")
os.setgroups([]); os.setgid(65534); os.setuid(65534)
doctor.main(["--json"])
"""


def steps():
    out = subprocess.check_output([sys.executable, "-c", AS_NOBODY], cwd="/").partition(b"\0")[2]
    return {one["what"]: one["step"] for one in json.loads(out)["findings"]}


def test_one_step_from_doctor_gives_back_all_files_left_by_sudo(comm_home):
    top = comm_home.parent
    (comm_home / "inbox").mkdir(parents=True)
    subprocess.run(["chown", "-R", "65534", top], check=True)
    (comm_home / "registry.json").touch(0o600)
    (comm_home / "inbox/a b.jsonl").touch(0o600)
    (top / "state/sot").mkdir(0o700)
    (top / "state/sot/daemon.lock").touch()
    subprocess.run(["sh", "-c", steps()["registry"].removeprefix("sudo ")], check=True)
    assert {path.lstat().st_uid for path in top.rglob("*")} == {65534}


def test_doctor_names_the_variables_for_an_unwritable_home_and_takes_nothing_over(comm_home):
    comm_home.parent.chmod(0o755)
    found = steps()
    assert all(f" {name}=" in found["comm home"] for name in ("SOT_COMM_HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME"))
    assert "chown" not in str(found)
