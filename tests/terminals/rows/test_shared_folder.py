"""Several agents in one main checkout, on real capsules."""

import asyncio
import os
from pathlib import Path

import pytest

from sot_tui.agents.conversations import PastConversation, store_conversation_id
from sot_tui.base import paths
from sot_tui.engine.client import CreateRow, ListFolders, ResumeRow, StopAgentTerminal
from sot_tui.engine.terminals.row import NewTerminalSpec
from sot_tui.git.earlier_changes import find_earlier_changes
from tests.planned.stand_ins import git, make_repository
from tests.support.polling import eventually
from tests.terminals.rows.test_row_commands import ended_rows, engine_on

__all__ = ["ended_rows"]
pytestmark = pytest.mark.e2e


def write_in_home(name, text):
    path = Path(os.environ["HOME"], name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


@pytest.fixture
def shop(comm_home):
    write_in_home(".local/bin/claude", "#!/bin/sh\n[ -t 0 ] && echo up && exec cat").chmod(0o700)
    return make_repository(comm_home.parent / "shop")


async def start(engine, folder, **fields):
    result = await engine.run_command(CreateRow("", str(folder), **fields))
    assert result.succeeded, result
    await eventually(lambda: engine.fleet.rows[result.row].phase == "ready")
    return result.row


def list_addresses(engine):
    return {row.label: engine.rows.addresses.get_mail_address(row) for row in engine.rows.list_rows()}


@pytest.mark.guard
def test_only_the_user_may_share_a_folder():
    assert CreateRow("", "/src/shop", shares_folder=True).is_user_only()


async def test_each_agent_keeps_its_address_through_its_own_restart_and_the_engines(comm_home, shop):
    async with engine_on(comm_home) as engine:
        first = await start(engine, shop)
        await start(engine, shop, shares_folder=True)
        await engine.run_command(StopAgentTerminal(first, remove=False))
        await asyncio.gather(*(start(engine, shop, agent=agent, shares_folder=True) for agent in ("claude", "none")))
    async with engine_on(comm_home) as engine:
        await eventually(lambda: engine.rows.has_finished_startup_checks)
        assert (await engine.run_command(ResumeRow(first))).succeeded
        numbered = {f"shop~{number}": f"shop-{number}-box" for number in (2, 3, 4)}
        assert list_addresses(engine) == {"shop": "shop-box", **numbered}
        assert all(row.is_shared for row in engine.rows.list_rows())


async def test_shared_folder_refuses_an_ordinary_start_until_all_its_agents_have_ended(comm_home, shop):
    async with engine_on(comm_home) as engine:
        first = await start(engine, shop)
        second = await start(engine, shop, shares_folder=True)
        await engine.run_command(StopAgentTerminal(first, remove=False))
        refusal = await engine.rows.create_terminal(NewTerminalSpec("shop", str(shop), replaces_ended=True))
        assert refusal.code == "duplicate_root"
        assert not (await engine.run_command(CreateRow("", str(shop)))).succeeded
        await engine.run_command(StopAgentTerminal(second, remove=False))
        third = await start(engine, shop)
        assert set(engine.fleet.rows) == {second, third}


async def test_worktree_is_never_shared(comm_home, shop):
    tree = shop.with_name("task")
    git(shop, "worktree", "add", "-q", tree)
    async with engine_on(comm_home) as engine:
        first = await start(engine, tree)
        assert (await engine.run_command(ListFolders(str(tree)))).can_share is False
        assert not (await engine.run_command(CreateRow("", str(tree), shares_folder=True))).succeeded
        assert set(engine.fleet.rows) == {first}


async def test_second_agent_inherits_no_mail_and_the_first_ones_changes_stay_in_the_work(comm_home, shop):
    async with engine_on(comm_home) as engine:
        await start(engine, shop)
        (shop / "cart.py").write_text("vat = 7\n")
        (comm_home / "inbox/shop-2-box.jsonl").write_text("{}\n")
        await start(engine, shop, shares_folder=True)
        assert list_addresses(engine) == {"shop": "shop-box", "shop~3": "shop-3-box"}
        assert not find_earlier_changes(str(shop), ["cart.py"]).untouched


async def test_resumed_conversation_returns_to_the_terminal_that_has_its_inbox(comm_home, shop):
    transcript = write_in_home(".claude/projects/shop/two.jsonl", "{}\n")
    async with engine_on(comm_home) as engine:
        await start(engine, shop)
        second = await start(engine, shop, shares_folder=True)
        await engine.run_command(StopAgentTerminal(second, remove=False))
        store_conversation_id(engine.core.home, paths.row_folder(os.environ, second), "claude", "two")
        past = PastConversation("two", str(transcript.parents[2]))
        assert await start(engine, shop, past=past.replace(fork=True), shares_folder=True) != second
        assert await start(engine, shop, past=past, shares_folder=True) == second
