"""`x` ends the selected agent or all marked ones, and says what stays on disk."""

import pytest

from sot_tui.engine.client import CommandOutcome, StopAgentTerminal
from sot_tui.git.status import GitStatus
from tests.support.screens.fleets import agents, entry
from tests.support.screens.scenes import Scene, open_scene, press


def words(one):
    return " ".join(one.widget_text("#confirm-lines").split())


async def mark_and_press_x(one, *names):
    for name in names:
        one.nav.select(f"{name}-box")
        await press(one, "plus")
    await press(one, "x")
    await one.until(lambda: one.widget_text("#confirm-lines"))


@pytest.mark.parametrize(
    ("git", "kept"),
    [
        (
            GitStatus(top="/src/api", common="/src/main/.git", branch="wt/api", clean=False),
            "branch wt/api and its uncommitted files stay in the worktree /src/api.",
        ),
        (
            GitStatus(top="/src/api", common="/src/api/.git", branch="main", clean=True),
            "branch main and any uncommitted files stay in /src/api.",
        ),
        (GitStatus(), "its files stay in /src/api."),
    ],
    ids=["worktree", "main checkout", "no repository"],
)
async def test_confirmation_names_what_stays_on_disk(git, kept):
    scene = Scene({"api": "o"})
    scene.show(scene.fleet.replace(git={"/src/api": git}))
    async with open_scene(scene) as one:
        await mark_and_press_x(one)
        assert f"On disk No work is deleted: {kept}" in words(one)
        assert "Discard" not in words(one)


async def test_confirmation_says_how_to_remove_a_worktree_that_we_created():
    scene = Scene({"api": "o"})
    git = GitStatus(top="/src/worktrees/shop-wt-api", common="/src/shop/.git", branch="wt/api")
    scene.show(scene.fleet.replace(git={"/src/api": git}))
    async with open_scene(scene) as one:
        await mark_and_press_x(one)
        assert "Discard Also deletes its worktree and branch" in words(one)
        assert "Discard (D)" in one.screen_text()


@pytest.mark.parametrize(
    ("keys", "commands"),
    [
        (["y"], {StopAgentTerminal("api", remove=False), StopAgentTerminal("shop", remove=False)}),
        (["left", "enter"], {StopAgentTerminal(row, remove=True) for row in ("api", "shop", "over")}),
    ],
    ids=["end", "end and remove"],
)
async def test_marked_agents_are_ended_after_one_confirmation_that_lists_them(keys, commands):
    scene = Scene({"api": "o", "shop": "* Testing", "over": "-", "docs": "o"})
    scene.show(
        scene.fleet.replace(
            registry_entries={**scene.fleet.registry_entries, **agents({"outside-box": entry(state="idle")})}
        )
    )
    async with open_scene(scene) as one:
        await mark_and_press_x(one, "api", "shop", "over", "outside")
        assert one.widget_text("#confirm-question") == "End 3 marked agents?"
        for expected in ("api (Idle)", "shop (Working)", "the 2 still running", "Skipped outside was started outside"):
            assert expected in words(one)
        assert "docs" not in words(one)
        await press(one, *keys)
        await one.until(lambda: f"{len(commands)} agents" in one.widget_text("#message"))
        assert set(scene.commands_of_type(StopAgentTerminal)) == commands


async def test_agent_that_cannot_be_ended_is_named_and_stays_marked():
    async def end(command):
        return CommandOutcome(command.row == "shop", "it does not stop")

    scene = Scene({"api": "o", "shop": "o"})
    scene.answers[StopAgentTerminal] = end
    async with open_scene(scene) as one:
        await mark_and_press_x(one, "api", "shop")
        await press(one, "y")
        await one.until(
            lambda: one.widget_text("#message") == "Ended Claude Code in shop. Claude Code in api: it does not stop"
        )
        assert [line.name for line in one.nav.selection.marked_entries] == ["api"]


async def test_ended_agent_that_runs_again_meanwhile_is_not_removed():
    scene = Scene({"api": "x"})
    async with open_scene(scene) as one:
        await mark_and_press_x(one)
        del scene.viewers["api"]
        scene.put("api", "* Testing")
        await press(one, "y")
        await one.until(lambda: "running again" in one.widget_text("#message"))
        assert not scene.commands_of_type(StopAgentTerminal)


async def test_confirmation_says_that_the_conversation_of_an_ended_agent_is_kept():
    scene = Scene({"over": "x"})
    scene.show(scene.fleet.replace(rows={"over": scene.fleet.rows["over"].replace(is_agent=True)}))
    async with open_scene(scene) as one:
        one.nav.select("over-box")
        await mark_and_press_x(one)
        assert "Also kept Its conversation" in words(one)
