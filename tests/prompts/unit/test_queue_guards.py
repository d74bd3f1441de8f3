"""A queued prompt is neither lost nor doubled, and is never turned into something else."""

import os
from pathlib import Path

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.core import EngineCore
from sot_tui.engine.prompts.queues import PromptQueueStore
from sot_tui.engine.prompts.route import DeliveryStatus
from sot_tui.engine.prompts.server_route import QueueCommandRoute
from sot_tui.fleet.queue_file import AGENT_ENDED, BY_USER, StoredPrompt, queue_file_path
from sot_tui.fleet.values import Fleet


@pytest.fixture
async def store():
    core = EngineCore(get_current_comm_home(), os.environ, Fleet())
    yield PromptQueueStore(core)
    await core.close()


async def test_prompt_when_its_sender_repeats_it_then_it_is_queued_once(store):
    for _ in range(2):
        await store.add_prompt("row:api", StoredPrompt("id", "next"), "api", "")
    assert [prompt.text for prompt in store.queues["row:api"].prompts] == ["next"]


@pytest.mark.parametrize(("hold", "reason"), [("", "failed"), (AGENT_ENDED, "failed"), (BY_USER, "earlier")])
async def test_queue_when_a_hand_over_fails_then_it_says_so_unless_the_user_holds_it(store, hold, reason):
    await store.add_prompt("row:api", StoredPrompt("id", "next"), "api", "")
    await store.update_queue("row:api", lambda queue: queue.with_hold(hold, "earlier"))
    await store.hold_until_prompted("api", "failed")
    assert (store.queues["row:api"].hold, store.queues["row:api"].paused) == (hold or AGENT_ENDED, reason)


async def test_queue_file_when_it_cannot_be_read_then_it_is_not_set_aside_as_damaged(store):
    (path := Path(queue_file_path(os.environ))).parent.mkdir(parents=True, exist_ok=True)
    path.symlink_to(path.name)  # a loop stops root too
    with pytest.raises(UnreadableError, match="could not be read"):
        await store.load()
    assert path.is_symlink()


@pytest.mark.parametrize(("text", "status"), [("next", DeliveryStatus.DELIVERED), ("/compact", DeliveryStatus.FAILED)])
async def test_codex_queue_when_given_a_slash_command_then_it_is_not_sent_as_text(text, status):
    async def accept(*_):
        return True

    result = await QueueCommandRoute(Session("codex", "thread"), accept).deliver(StoredPrompt("id", text))
    assert result.status is status
