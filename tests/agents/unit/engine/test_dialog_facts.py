"""Recording in the registry that an agent's dialog has opened or closed."""

import asyncio
from pathlib import Path

import pytest

from sot_tui.agents.report import FILE, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import Session
from sot_tui.engine.terminals import dialog_facts
from sot_tui.fleet.values.registry import RegistryReadResult
from tests.agents.unit.engine.registry_scene import load_registry
from tests.support.state_scene import NOW, make_entry, make_fleet, make_row, running, scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


def in_terminal(fact, row):
    return make_fleet(make_entry(fact=fact, workspace_id="r"), row)


def with_session(state, since=0, **fields):
    session = Session("codex", "s", report=StatusReport(state, "", FILE, NOW + since, **fields))
    return make_fleet(make_entry(fact="dialog"), sessions={"h": session})


DIALOGS = {
    "opened": (in_terminal("floor", make_row("blocked")), ["dialog"]),
    "opened in Codex": (in_terminal("floor", make_row("blocked", agent="codex")), []),
    "left by an ended agent": (in_terminal("floor", make_row("blocked", phase="stopped")), []),
    "registry unread": (in_terminal("floor", make_row("blocked")).replace(registry=RegistryReadResult()), []),
    "closed": (with_session("working"), ["resumed"]),
    "closed by an end": (in_terminal("dialog", make_row("", phase="stopped")), ["resumed"]),
    "closed by an exit": (
        make_fleet(make_entry(fact="dialog"), session_links={"h": HandleSessionLink(gone=True)}),
        ["resumed"],
    ),
    "perhaps still open": (with_session("working", unsure=True), []),
    "newer than the report": (with_session("working", -500), []),
}


@pytest.mark.parametrize(("fleet", "verbs"), DIALOGS.values(), ids=DIALOGS)
def test_dialog_is_not_recorded_without_proof_of_a_change(fleet, verbs):
    assert [update.verb.value for update in dialog_facts.find_unrecorded_dialog_changes(fleet, set()).values()] == verbs


def test_any_later_report_closes_a_dialog_that_was_seen_open():
    waited = set()
    assert not dialog_facts.find_unrecorded_dialog_changes(with_session("blocked"), waited)
    assert dialog_facts.find_unrecorded_dialog_changes(with_session("working", -500), waited)


@pytest.mark.parametrize("obstacle", ["", "too brief", "paused", "a hook wrote", "damaged"])
async def test_dialog_is_recorded_only_after_it_has_lasted_and_overwrites_nothing(scene, obstacle):
    entry = {"workspace_id": "r", "floor": "user", "state": "working"}
    scene.write_registry(h=entry)
    core = load_registry(scene, make_row("blocked", summary="Run it?"))
    async with running(dialog_facts.record_dialog_changes_forever, core):
        await asyncio.sleep(dialog_facts.DEBOUNCE_SECS / 2)
        core.set_writes_paused(paused=obstacle == "paused")
        if obstacle == "too brief":
            core.update_fleet(rows={"r": make_row("blocked", summary="Another?")})
        elif obstacle == "a hook wrote":
            scene.write_registry(h=entry | {"note": "newer"})
        elif obstacle == "damaged":
            scene.write(scene.home.registry_path, "{")
        await asyncio.sleep(dialog_facts.DEBOUNCE_SECS * (4 if obstacle == "damaged" else 1))
    assert ('"dialog"' in Path(scene.home.registry_path).read_text()) == (not obstacle)
    assert core.log.count("was not stamped") == (obstacle == "damaged")
