"""`doctor --self-test`, with a real daemon and terminal. Each fault is built into the `sotd` that it starts."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.cli.commands import doctor
from sot_tui.setup import services
from sot_tui.setup.self_test import proofs
from tests.support.programs import build_shebang

pytestmark = pytest.mark.e2e
PROOFS = ["daemon starts", "terminal starts", "terminal joins", "gets mail", "detached job", "listed once"]

OPEN_GUARD_AND_UNMATCHED_SESSIONS = """
from sot_tui.fleet import session_matching
from sot_tui.identity import user_check
user_check.explain_why_caller_is_not_user = lambda *_, **__: ""
match = session_matching.match_sessions_to_agents
session_matching.match_sessions_to_agents = lambda fleet, sessions, *rest: match(
    fleet, [session.replace(row="", folder="/") for session in sessions], *rest
)
"""

LISTENS_LATE = """
import socket, time
listen = socket.socket.listen
socket.socket.listen = lambda *arguments: (time.sleep(1), listen(*arguments))
"""


@pytest.fixture
def self_test(monkeypatch, capfd):
    """Return a function that runs the command, and gives its exit code and its findings by name."""
    monkeypatch.setattr(proofs, "TIME_LIMIT_SECS", 200.0)

    def run():
        code = doctor.main(["--self-test", "--json"])
        return code, {finding["what"]: finding for finding in json.loads(capfd.readouterr().out)["findings"]}

    return run


def use_faulty_daemon(monkeypatch, fault):
    path = Path.home() / "sotd"
    path.write_text(f"{build_shebang()}\nimport sys\n{fault}\nfrom sot_tui.sotd import main\nsys.exit(main())\n")
    path.chmod(0o700)
    monkeypatch.setattr(services, "find_sotd_executable", lambda: str(path))


def levels(findings):
    return [findings[name]["level"] for name in PROOFS]


def test_working_self_test_passes_and_writes_none_of_the_users_files(self_test, comm_home):
    before = sorted(comm_home.parent.rglob("*"))
    code, findings = self_test()
    assert (code, levels(findings)) == (0, ["ok"] * 6), findings
    assert sorted(comm_home.parent.rglob("*")) == before


def test_self_test_fails_both_an_open_guard_and_a_session_listed_twice(self_test, monkeypatch):
    use_faulty_daemon(monkeypatch, OPEN_GUARD_AND_UNMATCHED_SESSIONS)
    code, findings = self_test()
    assert (code, levels(findings)) == (1, ["ok"] * 4 + ["FAULT"] * 2), findings
    assert "listed as 2 agents" in findings["listed once"]["fact"]


@pytest.mark.guard
def test_self_test_error_for_a_failed_daemon_names_no_home_and_no_secret(self_test, monkeypatch):
    monkeypatch.setenv("ANTHROPIC_API_KEY", "sk-secret")
    error = f"'{Path.home()}/lib', os.environ['HOME'], os.environ.get('ANTHROPIC_API_KEY')"
    use_faulty_daemon(monkeypatch, f"import os\nprint({error}, file=sys.stderr)\nsys.exit(3)")
    code, findings = self_test()
    assert (code, levels(findings)) == (1, ["FAULT"] + ["warn"] * 5)
    assert findings["daemon starts"]["fact"] == "sotd exited with 3: ~/lib $TEST None"
    assert os.environ["HOME"] not in json.dumps(findings)


def test_self_test_fails_at_the_time_limit_if_the_daemon_hangs(self_test, monkeypatch):
    use_faulty_daemon(monkeypatch, "import signal\nsignal.pause()")
    monkeypatch.setattr(proofs, "TIME_LIMIT_SECS", 0.2)
    code, findings = self_test()
    assert (code, findings["daemon starts"]["fact"]) == (1, "sotd did not open its socket within the self-test's 0.2 s")


def test_daemon_counts_as_started_only_once_it_listens(self_test, monkeypatch):
    use_faulty_daemon(monkeypatch, LISTENS_LATE)
    code, findings = self_test()
    assert (code, levels(findings)) == (0, ["ok"] * 6), findings
