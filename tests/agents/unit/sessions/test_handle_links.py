"""The link between an address and the session that owns it."""

import json

import pytest

from sot_tui.agents.sessions import handle_links
from sot_tui.base import paths
from sot_tui.base.process_proof import UNREADABLE_FIELD
from tests.support.state_scene import make_entry, scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


SHARED_SERVER = ("codex", "app-server", "--managed-daemon")


def link_to(scene, pid, /, *argv, session="s1", hidden=False, **changes):
    """Let an agent join as @h, and then edit the stored link."""
    scene.processes.add(pid, *argv or ["claude"], hidden=hidden)
    scene.processes.run_below(pid)
    handle_links.link_handle_to_session(scene.home, scene.environ, "h", session, joins=True)
    path = scene.user_home / handle_links.handle_session_links_folder(scene.environ) / "h.json"
    scene.write(path, json.loads(path.read_text()) | changes)


def read_link(scene):
    return handle_links.read_address_to_session_links(scene.home, scene.environ, {"h": None}).get("h")


@pytest.mark.parametrize(
    ("changes", "owner"),
    [
        ({}, 500),
        ({"start": UNREADABLE_FIELD}, 500),
        ({"start": "6"}, 501),
        ({"home": "/another"}, 501),
        ({"domain": "m2 1"}, 501),
    ],
)
def test_hook_does_not_take_the_address_of_another_agent_that_still_runs_here(scene, changes, owner):
    link_to(scene, 500, **changes)
    scene.processes.add(501, "claude")
    scene.processes.run_below(501)
    assert not handle_links.is_handle_used_by_this_session(scene.home, scene.environ, "h")
    handle_links.link_handle_to_session(scene.home, scene.environ, "h")
    link = read_link(scene)
    assert (link.pid, link.session) == (owner, "s1" if owner == 500 else "")


@pytest.mark.parametrize(
    ("changes", "found"),
    [
        ({}, (500, False)),
        ({"start": "6"}, (500, True)),
        ({"home": "/another"}, None),
        ({"domain": "m2 1", "start": "6"}, (0, False)),
        ({"pid": -1}, (0, False)),
    ],
)
def test_link_can_prove_only_a_local_process_gone(scene, changes, found):
    link_to(scene, 500, **changes)
    link = read_link(scene)
    assert (link and (link.pid, link.gone)) == found


@pytest.mark.parametrize(
    ("is_open", "hidden", "is_kept"), [(True, False, True), (False, True, True), (False, False, False)]
)
def test_codex_thread_keeps_its_address_unless_it_is_known_to_be_closed(scene, is_open, hidden, is_kept):
    link_to(scene, 500, *SHARED_SERVER, hidden=hidden)
    if is_open:
        scene.write(".codex/thread-writer-locks/s1.lock")
    second_thread = scene.environ | {"CODEX_THREAD_ID": "s2"}
    assert handle_links.is_handle_used_by_this_session(scene.home, second_thread, "h") != is_kept
    scene.processes.run_below(0)
    assert handle_links.is_handle_used_by_other_agent(scene.home, scene.environ, "h") == is_kept
    assert read_link(scene).gone != is_kept


@pytest.mark.parametrize(("row", "linked"), [("r", ["h"]), ("r\x1b", [])])
def test_conversation_is_not_linked_to_an_unsafe_terminal_id(scene, row, linked):
    scene.write(f"{paths.row_folder(scene.environ, row)}/conversation.claude", "c1")
    agents = {"h": make_entry(workspace_id=row)}
    assert list(handle_links.read_address_to_session_links(scene.home, scene.environ, agents)) == linked


def test_link_names_no_worktree_after_the_worktree_was_removed(scene):
    link_to(scene, 500, worktree=f"{scene.folder}/gone")
    assert read_link(scene).worktree == ""


def test_agent_outside_our_terminal_is_not_taken_for_the_agent_of_the_hook(scene):
    scene.processes.add(500, "claude")
    scene.processes.add(501, "sot-capsule", parent=500)
    scene.processes.run_below(501)
    assert handle_links.find_ancestor_agent(scene.home.procs.pid())[0] == 0
