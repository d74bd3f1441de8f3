"""Closing the ssh process of the link to a hub."""

import asyncio
import gc
import select

from sot_tui.engine.mail import hub_link


async def test_ssh_that_exits_before_the_greeting_leaves_no_traceback(caplog):
    process = await asyncio.create_subprocess_exec("sleep", "600", stdin=asyncio.subprocess.PIPE)
    process.kill()
    # Block until the pipe is broken, so that the write finds that out before the event loop does.
    watch = select.poll()
    watch.register(process.stdin.get_extra_info("pipe"), select.POLLERR)
    assert watch.poll(60_000)
    process.stdin.write(b"hello\n")

    await hub_link._close_ssh(process)

    del process
    await asyncio.sleep(0)
    gc.collect()
    assert "BrokenPipeError" not in caplog.text
