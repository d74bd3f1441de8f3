"""A reviewer's process ends with its review, and leaves nothing behind."""

import os
import signal
import subprocess

import pytest

from sot_tui.agents import reviewers
from sot_tui.agents.reviewers import REVIEWERS
from sot_tui.base.errors import RefusedError
from sot_tui.git.reviews import reviewer_run
from tests.reviews.test_reviewer_rules import deny, write

pytestmark = pytest.mark.guard


@pytest.fixture
def ask(agent, tmp_path, monkeypatch):
    """Ask a reviewer that is a shell script."""

    def ask(script, raise_if_cancelled=lambda: None):
        reviewer = reviewers.Reviewer(lambda _: ["-c", script], lambda output: output)
        monkeypatch.setitem(REVIEWERS, "codex", reviewer)
        task = reviewer_run.ReviewTask("", "codex", "/bin/sh", "", str(tmp_path / "scratch"))
        os.mkdir(task.scratch)
        return reviewer_run._ask_reviewer(task, agent("codex"), "", raise_if_cancelled)

    monkeypatch.setattr(reviewer_run, "_POLL_SECS", 0.01)
    return ask


def cancel():
    raise RefusedError("cancelled")


def test_no_reviewer_runs_if_the_review_is_cancelled_before_it_starts(ask, monkeypatch):
    monkeypatch.setattr("subprocess.Popen", lambda *_, **__: pytest.fail("started"))
    with pytest.raises(RefusedError, match="cancelled"):
        ask("", cancel)


@pytest.mark.parametrize(("trap", "end"), [("-", signal.SIGTERM), ("''", signal.SIGKILL)])
def test_cancelled_reviewer_is_asked_to_stop_and_then_killed(ask, tmp_path, monkeypatch, trap, end):
    started = []
    start = subprocess.Popen
    monkeypatch.setattr(
        subprocess, "Popen", lambda *args, **options: started.append(start(*args, **options)) or started[-1]
    )
    monkeypatch.setattr(reviewer_run, "_EXIT_SECS", 0 if end is signal.SIGKILL else 120)
    with pytest.raises(RefusedError, match="cancelled"):
        ask(f"trap {trap} TERM; : > ../ready; exec sleep 20", lambda: (tmp_path / "ready").exists() and cancel())
    assert (started[0].returncode, (tmp_path / "scratch.json").stat().st_mode & 0o077) == (-end, 0)


def test_failed_review_has_an_inert_error_and_leaves_nothing_behind(repo, tmp_path, monkeypatch):
    def fail(task, _agent, patch, _raise_if_cancelled):
        open(f"{task.scratch}.json", "x").close()
        assert (sorted(os.listdir(task.scratch)), "key" in patch) == (["snapshot"], False)
        assert os.stat(task.scratch).st_mode & 0o077 == 0
        raise RefusedError("\x1b[2J")

    monkeypatch.setattr(reviewer_run, "_ask_reviewer", fail)
    write(".claude/settings.json", deny("Read(key)"))
    (repo / "cart.py").rename(repo / "key")
    (repo / "tax.py").write_text("TAX\n")
    result = reviewer_run.run_review(reviewer_run.ReviewTask(str(repo), "codex", "", "", f"{tmp_path}/scratch"), int)
    assert (result.error.startswith("Codex"), result.error.isprintable()) == (True, True)
    assert (list(tmp_path.glob("scratch*")), os.listdir(os.environ["XDG_STATE_HOME"])) == ([], [])
