"""Names on a disk that ignores letter case and Unicode form. A link with the other spelling stands in for that."""

import errno
import fcntl
import os
import sys

import pytest

from sot_tui.base import real_paths
from sot_tui.base.disk import Disk
from sot_tui.comm.home import ensure_comm_home, get_current_comm_home
from sot_tui.engine.client import CreateRow
from sot_tui.engine.terminals import new_row
from tests.support.e2e.cli_sandbox import CliSandbox


@pytest.fixture
def run_in(comm_home):
    """Return a function that runs a command in a project folder, as that project's own session."""
    box = CliSandbox(comm_home.parent)
    ensure_comm_home(get_current_comm_home())

    def run(project, *words):
        folder = comm_home.parent / project
        folder.mkdir(parents=True, exist_ok=True)
        code, out, err = box.run(*words, cwd=folder, env={**box.env, "SOT_COMM_SELF_FILE": str(folder / "self.txt")})
        return code, (out + err).decode()

    return run


def ignore_case(comm_home):
    if not (comm_home / "INBOX").exists():
        (comm_home / "INBOX").symlink_to("inbox")


@pytest.mark.parametrize("has_left", [False, True])
def test_join_with_an_address_that_differs_only_in_case_gets_its_own_inbox(run_in, comm_home, has_left):
    ignore_case(comm_home)
    assert "as @Api-box " in run_in("work/Api", "join")[1]
    if has_left:
        (comm_home / "inbox/Api-box.jsonl").write_text("{}\n")
        run_in("work/Api", "leave")
    assert "as @api-play-box " in run_in("play/api", "join")[1]
    code, output = run_in("other", "join", "--name", "API-box")
    assert (code, "would share its inbox with @Api-box" in output) == (1, True)
    assert "as @Api-box " in run_in("work/Api", "join")[1]


@pytest.mark.guard
def test_start_skips_or_refuses_an_address_that_differs_only_in_case(run_in, comm_home):
    ignore_case(comm_home)
    run_in("work/Api", "join")
    folder = comm_home.parent / "play/api"
    folder.mkdir(parents=True)
    environ = {**os.environ, "SOT_COMM_TEST_HOST": "box", "SOT_SELF_HOST": "box"}
    assert (
        new_row.plan_new_terminal(get_current_comm_home(), environ, CreateRow("", str(folder))).handle == "api-play-box"
    )
    refusal = new_row.plan_new_terminal(
        get_current_comm_home(), environ, CreateRow("", str(folder), agent_name="api-box")
    )
    assert "would share its inbox with @Api-box" in str(refusal)


@pytest.mark.skipif(sys.platform != "linux", reason="needs a disk that tells letter case apart")
def test_doctor_reports_an_error_if_two_registered_addresses_share_an_inbox(run_in, comm_home):
    run_in("work/Api", "join")
    assert "as @api-box " in run_in("play/api", "join")[1]
    assert "letter case" not in run_in("other", "doctor")[1]
    ignore_case(comm_home)
    assert "FAULT letter case: @Api-box and @api-box" in run_in("other", "doctor")[1]


@pytest.mark.parametrize(("typed", "stored"), [("API", "api"), ("Caf\u00e9", "cafe\u0301")])
def test_path_typed_in_another_spelling_resolves_to_the_stored_one(tmp_path, monkeypatch, typed, stored):
    (tmp_path / stored / "src").mkdir(parents=True)
    if sys.platform == "linux":
        monkeypatch.setattr(sys, "platform", "darwin")
        assert real_paths.realpath_with_on_disk_case(f"{tmp_path}/{typed}") == f"{tmp_path}/{typed}"
        monkeypatch.setattr(os.path, "lexists", lambda path: os.path.exists(path.replace(typed, stored)))
    assert real_paths.realpath_with_on_disk_case(f"{tmp_path}/{typed}/src") == f"{tmp_path}/{stored}/src"


def test_flush_falls_back_to_fsync_without_a_full_flush_but_raises_a_disk_error(monkeypatch):
    errors = [errno.EIO, errno.ENOTSUP]
    synced = []

    def fail(*_):
        raise OSError(errors.pop(), "failed")

    with monkeypatch.context() as patch:
        patch.setattr(sys, "platform", "darwin")
        patch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
        patch.setattr(fcntl, "fcntl", fail)
        patch.setattr(os, "fsync", synced.append)
        Disk().flush(7)
        with pytest.raises(OSError, match="failed"):
            Disk().flush(8)
    assert synced == [7]
