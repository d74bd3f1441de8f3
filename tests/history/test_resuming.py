"""Resuming a past conversation: what is asked first, and the folder in which it starts."""

import os

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.base.errors import RefusedError
from sot_tui.engine import client as commands
from sot_tui.history.substitute_folder import create_substitute_folder
from sot_tui.screens.history import resuming
from tests.dashboard.unit.list_window import Window, change
from tests.support.screens.fleets import NOW

pytestmark = pytest.mark.guard

HIT = commands.ConversationSearchHit("claude", "past", "/logs/past", "", NOW, "/src/api", "Tax", "Tax", 1, NOW)
FAILED = commands.CommandOutcome.failure("it did not work")
IN_STATE = commands.StartRowResult(False, "it did not work", code="state_root_inside_project")
REMOVED = commands.AlternativeResumeFolders(repository="/src/api")


async def resume(activity=None, *choices, row=None, **answers):
    """Resume `HIT` where an agent has this activity. Return the starts that were asked for, the key and the message."""
    window = Window({"api": activity} if activity else {})
    if row is not None:
        change(window.scene, sessions={"past": Session("claude", "past", row=row)})
    window.scene.answers |= {
        commands.FindAlternativeResumeFolders: commands.AlternativeResumeFolders(substitute="/new"),
        commands.ListFolders: commands.FolderSuggestions(project="/src/api"),
        **{getattr(commands, name): answer for name, answer in answers.items()},
    }
    window.screen.choices = list(choices)
    key = await resuming.resume_conversation(window.screen, HIT, (80, 24), fork=False)
    return window.scene.commands_of_type(commands.CreateRow), key, window.message


@pytest.mark.parametrize(
    ("activity", "choices", "options", "message"),
    [
        (None, [], {"row": ""}, ""),
        ("o", [], {"row": "api"}, "open here already"),
        ("o", [], {}, ""),
        (None, [], {"FindAlternativeResumeFolders": REMOVED}, ""),
        (None, [], {"FindAlternativeResumeFolders": commands.AlternativeResumeFolders(error="lost")}, "lost"),
        (None, [], {"ListFolders": commands.FolderSuggestions()}, "not there"),
    ],
    ids=["open elsewhere", "open here", "folder in use", "worktree removed", "fault", "no folder"],
)
async def test_unsafe_resume_starts_nothing_unless_it_is_confirmed(activity, choices, options, message):
    starts, _, shown = await resume(activity, *choices, **options)
    assert (starts, message in shown) == ([], True)


@pytest.mark.parametrize(("activity", "choices", "row"), [("o", [1], None), ("-", [], "api")])
async def test_resumed_conversation_replaces_an_agent_that_has_ended_or_may_be_replaced(activity, choices, row):
    starts, _, _ = await resume(activity, *choices, row=row)
    assert [start.instead_of for start in starts] == ["api"]


@pytest.mark.parametrize(
    ("choices", "answers", "roots"),
    [([], {}, []), ([1], {"CreateFolderForResume": FAILED}, []), ([1, 1], {}, ["/new"])],
)
async def test_resume_in_a_new_folder_is_tried_once_and_only_if_agreed_and_made(choices, answers, roots):
    starts, key, message = await resume(None, *choices, CreateRow=IN_STATE, **answers)
    assert ([start.root for start in starts[1:]], key, "did not work" in message) == (roots, "", bool(choices))


@pytest.mark.parametrize("folder", ["elsewhere/a", "conversations/..", "conversations/a\x1b"])
def test_folder_for_a_conversation_is_not_created_unless_it_is_one_of_ours(tmp_path, folder):
    with pytest.raises(RefusedError):
        create_substitute_folder({"HOME": str(tmp_path)}, f"{tmp_path}/{folder}")
    assert not os.listdir(tmp_path)
