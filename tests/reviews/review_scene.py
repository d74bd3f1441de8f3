"""A scripted engine with one finished task, its diff and its comments."""

from types import SimpleNamespace

import pytest

from sot_tui.engine.client import (
    DiffResult,
    FileLinesResult,
    LoadReview,
    ReadDiff,
    ReadFileLinesForDiff,
    SavedCodeReview,
    SaveReviewComment,
)
from sot_tui.git.reviews.values import FileDiff, ReviewComment, ReviewDiff, ReviewedVersion
from sot_tui.git.status import ChangedFile
from sot_tui.screens.reviews import comments as comments_module, diff_view, loading
from sot_tui.screens.reviews.comments import ReviewComments
from sot_tui.screens.window_state import DashboardState
from tests.support.screens.night import Night, find_folder
from tests.support.simulated_engine import run_inline, settle

FOLDER = find_folder("tax")
AGENT = "row:shop-wt-tax"
OWN = ReviewComment("1", "tax.py", 1, 1, quote="+vat = 20", text="Why?", draft=False, blob="old")
FINDING = OWN.replace(id="2", author="Codex", severity="high", draft=True)


def make_diff(status, fingerprint="f1"):
    file = ChangedFile("tax.py", "modified", added=1, removed=1, blobs=("base", "new"))
    entry = FileDiff(file, ("@@ -1,1 +1,1 @@\n-vat = 19\n+vat = 20\n",), fingerprint)
    return DiffResult(status, ReviewedVersion(status.version), ReviewDiff((entry,)))


def make_scene(monkeypatch, *others):
    """Return an engine with a finished task and its diff. Nothing is left to threads."""
    for module in (loading, comments_module, diff_view):
        monkeypatch.setattr(module, "run_in_daemon_thread", run_inline)
    scene = Night([(name, f"Round {name}", "+ Done", "") for name in ("tax", *others)])
    scene.answers[ReadDiff] = make_diff(scene.fleet.git[FOLDER])
    scene.answers[LoadReview] = SavedCodeReview()
    scene.answers[ReadFileLinesForDiff] = FileLinesResult(("import os", "vat = 20"))
    return scene


def list_saved(scene):
    return [command.comment for command in scene.commands_of_type(SaveReviewComment)]


@pytest.fixture
async def review(monkeypatch):
    scene = make_scene(monkeypatch)
    state = DashboardState(scene).local
    yield SimpleNamespace(scene=scene, state=state, comments=ReviewComments(state, FOLDER))
    await settle()
