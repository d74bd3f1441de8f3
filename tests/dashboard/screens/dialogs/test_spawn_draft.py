"""What was typed into the start form comes back in the next window, until it has been started."""

import pytest

from sot_tui.engine.client import CreateRow, LoadDrafts, StartRowResult
from sot_tui.screens.start_form.draft import format_form, parse_form
from sot_tui.screens.start_form.form import StartAgentForm
from tests.answers.request_scene import returning
from tests.support.screens.real_engine import joined_dashboard
from tests.support.screens.scenes import open_scene, press


@pytest.mark.guard
@pytest.mark.parametrize("task", ["", 'Set this:\n\nfolder = "/"\n\n'])
def test_every_field_is_read_back_whatever_the_task_holds(task):
    texts = {name: f"{name} é" for name in ("folder", "name", "account", "command", "branch", "base", "when", "tries")}
    choices = {"agent": "codex", "machine": "atlas", "where": "here", "review": True, "chose_agent": True}
    form = StartAgentForm(task=task, typed_arguments={"codex": "-m x"}, modes={"codex": "plan"}, **texts, **choices)
    assert parse_form(format_form(form)) == form


@pytest.mark.parametrize("text", ["Fix it", "Fix it\n\nfolder = 5", "Fix it\n\nmodes = []"])
def test_damaged_draft_becomes_the_task(text):
    assert parse_form(text) == StartAgentForm(task=text)


@pytest.mark.parametrize(
    "last_keys", [(), pytest.param(("escape",), marks=pytest.mark.stress)], ids=["left open", "closed"]
)
async def test_form_comes_back_in_the_next_window_until_its_draft_is_deleted(comm_home, last_keys):
    async with joined_dashboard(comm_home) as opened:
        await press(opened, "n", *"hi", "tab", "right", "tab", *"/x", *last_keys)
        await opened.app.dashboard.save_before_exit()
    async with joined_dashboard(comm_home) as opened:
        dashboard = opened.app.dashboard
        await opened.until(dashboard.drafts.list_unsent)
        await press(opened, "n")
        assert (dashboard.form.task, dashboard.form.agent, dashboard.form.folder) == ("hi", "codex", "/x")
        await press(opened, "escape")
        await opened.until(dashboard.drafts.list_unsent)
        await dashboard.drafts.delete(*dashboard.drafts.list_unsent())
        await press(opened, "n", "escape")
        await dashboard.save_before_exit()
        assert not (await opened.engine.run_command(LoadDrafts())).drafts


@pytest.mark.parametrize("is_planned", [False, True])
async def test_started_or_planned_form_leaves_no_draft(is_planned, monkeypatch):
    if is_planned:
        monkeypatch.setattr("sot_tui.screens.start_form.starter.plan_from_form", returning("task:1"))
    async with open_scene({"a": "o"}) as opened:
        opened.engine.answers[CreateRow] = StartRowResult(succeeded=True, message="", row="a")
        await press(opened, "n", *"hi", "escape", "n", "ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav)
        await press(opened, "n")
        assert not opened.app.dashboard.form.task
