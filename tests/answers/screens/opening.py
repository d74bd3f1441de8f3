"""Opens a dialog on a scene, and holds back the engine's replies."""

import asyncio
from contextlib import asynccontextmanager


@asynccontextmanager
async def showing(one, screen):
    """Open a screen, and yield the list that receives its result."""
    results = []
    await one.app.push_screen(screen, results.append)
    await one.pilot.pause()
    yield results
    if screen.is_open:
        await one.app.pop_screen()
    await one.pilot.pause()


def hold_replies(one, kind, reply):
    """Make commands of this kind wait until the returned event is set."""
    released = asyncio.Event()

    async def answer(_command):
        await released.wait()
        return reply

    one.engine.answers[kind] = answer
    return released
