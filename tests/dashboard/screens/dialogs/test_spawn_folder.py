"""Which folder the start form proposes, how another is chosen, and when a folder in use is shared."""

import os

import pytest

from sot_tui.engine.client import CreateRow, FolderSuggestions, ListFolders, StartRowResult
from tests.support.screens.scenes import open_scene, press

IN_USE = StartRowResult(succeeded=False, message="in use", code="duplicate_root")


def refuse_starts(opened, **folder_facts):
    async def list_folders(asked):
        return FolderSuggestions(project=asked.prefix.rstrip("/"), **folder_facts)

    opened.engine.answers[ListFolders] = list_folders
    opened.engine.answers[CreateRow] = IN_USE


async def submit(opened, keys):
    before = len(opened.engine.commands_of_type(CreateRow))
    for key in (*keys.split(), "ctrl+s"):
        await press(opened, key)
    await opened.until(lambda: opened.engine.commands_of_type(CreateRow)[before:])
    return opened.engine.commands_of_type(CreateRow)[-1]


async def test_folder_is_the_dashboards_own_until_the_user_selects_an_agent():
    async with open_scene({"a": "o", "b": "o"}) as opened:
        refuse_starts(opened)
        assert (await submit(opened, "n")).root == os.getcwd()
        assert (await submit(opened, "escape j n")).root == "/src/b"


async def test_dashboard_in_the_home_folder_proposes_the_project_that_it_shows(monkeypatch):
    monkeypatch.chdir(os.environ["HOME"])
    async with open_scene({"a": "o"}) as opened:
        refuse_starts(opened)
        assert (await submit(opened, "n")).root == "/src/a"


@pytest.mark.parametrize(
    ("keys", "root"),
    [
        pytest.param("down", "/src/web", marks=pytest.mark.stress),
        ("down down", "/src/a"),
        pytest.param("w tab", "/src/web", marks=pytest.mark.stress),
    ],
)
async def test_codex_in_another_project_takes_the_first_two_fields(keys, root):
    async with open_scene({"a": "o"}) as opened:
        refuse_starts(opened, recent=("/src/web",))
        request = await submit(opened, f"n tab right tab {keys}")
        assert (request.agent, request.root) == ("codex", root)


@pytest.mark.guard
async def test_checkout_is_shared_only_where_the_user_chose_that():
    async with open_scene({"a": "o", "b": "o"}) as opened:
        refuse_starts(opened, in_git=True, can_share=True)
        request = await submit(opened, "j n tab tab tab left")
        assert (request.shares_folder, request.worktree) == (True, "")
        request = await submit(opened, "escape k n")
        assert (request.shares_folder, request.worktree) == (False, "claude-2")


async def test_folder_outside_git_is_shared_at_the_second_try():
    async with open_scene({"a": "o", "b": "o"}) as opened:
        refuse_starts(opened, can_share=True)
        assert not (await submit(opened, "j n")).shares_folder
        await opened.until(lambda: "again to share it" in opened.widget_text("#spawn-result"))
        assert (await submit(opened, "")).shares_folder
