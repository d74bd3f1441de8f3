"""Makes Textual's pilot wait until the app is really idle after a key, a click or a pause.

By default the pilot guesses from this process's CPU use, which is unreliable on a busy machine. Here it continues once
the app has no pending work and the engine's threads have replied.
"""

import asyncio
import functools
import math
import os
import time

import pytest
import textual.app
import textual.pilot
from textual._compositor import Compositor
from textual._context import active_app, visible_screen_stack
from textual.command import CommandPalette
from textual.widgets import Button

from sot_tui.engine.executors import GrowingThreadPool, SingleThreadExecutor
from sot_tui.screens.dialogs import yes_no
from sot_tui.screens.widgets import lines

DEADLINE_SECS = float(os.environ.get("TEST_DEADLINE_SECS", "60"))
"""An app that is not idle after this long fails its test."""
ANSWER_SECS = 0.5
"""A thread that works for longer than this is assumed to be blocked, such as on a lock, and is not waited for."""
STEP_SECS = 0.03
_asked_at = []
_paint = Compositor.render_update


@pytest.fixture(autouse=True)
def patient_pilot(monkeypatch, request):
    """Make every pilot wait for an idle app."""
    monkeypatch.setattr(textual.app, "wait_for_idle", settle)
    monkeypatch.setattr(textual.pilot, "wait_for_idle", settle)
    monkeypatch.setattr(textual.pilot.Pilot, "pause", _pause)
    if "svg" not in request.fixturenames:  # a snapshot needs every frame to be painted
        monkeypatch.setattr(Compositor, "render_update", _paint_later)
    else:
        for wait in ("_BUSY_COUNTDOWN", "_NO_MATCHES_COUNTDOWN", "_RESULT_BATCH_TIME"):
            monkeypatch.setattr(CommandPalette, wait, 600.0)  # the palette must look the same on a slow machine
    monkeypatch.setattr(Button, "_start_active_affect", lambda _: None)  # a button ignores clicks during this effect
    monkeypatch.setattr(yes_no, "REACTION_SECS", 0.0)  # a pilot sees a question at once
    monkeypatch.setattr(lines, "CLICK_GRACE_SECS", 0.0)  # and it never aims at a line that has just moved away
    for threads in (SingleThreadExecutor, GrowingThreadPool):
        monkeypatch.setattr(threads, "run", _watched(threads.run))


def render_screen_lines(app):
    """Return the screen's lines. The background screens are set first, or Textual shows a stale one behind a dialog."""
    visible_screen_stack.set(app._background_screens)
    return app.screen._compositor.render_strips()


def _paint_later(compositor, full=False, **how):
    """Skip partial frames between pauses, as a slow terminal does. Dirty regions accumulate."""
    return _paint(compositor, full, **how) if full else None


def _watched(run):
    @functools.wraps(run)
    async def watched(*args, **kwargs):
        _asked_at.append(at := time.monotonic())
        try:
            return await run(*args, **kwargs)
        finally:
            _asked_at.remove(at)

    return watched


async def _pause(pilot, delay=None):
    """Let the app idle for `delay` seconds, not counting the time in which it is busy or stalled."""
    await settle()
    for _ in range(math.ceil((delay or 0) / STEP_SECS)):
        await asyncio.sleep(min(delay, STEP_SECS))
        await settle()
    if pilot.app.is_running and pilot.app.screen_stack:
        _paint(pilot.app.screen._compositor, screen_stack=pilot.app._background_screens)


async def settle(*_):
    """Wait until layout is complete and every other task is waiting for input, a timer or another process."""
    app = active_app.get()
    ready = asyncio.get_running_loop()._ready
    deadline = time.monotonic() + DEADLINE_SECS
    while True:
        if time.monotonic() > deadline:
            raise AssertionError(f"the app was not idle after {DEADLINE_SECS:g} s; still to run: {list(ready)[:5]}")
        await asyncio.sleep(0)
        if ready:
            continue
        if _asked_at and time.monotonic() < _asked_at[-1] + ANSWER_SECS:
            await asyncio.sleep(0.01)
            continue
        if not app.is_running or not app.screen_stack:
            return
        behind = [screen for screen in (*app._background_screens, app.screen) if _is_behind(screen)]
        if not behind:
            return
        for screen in behind:
            screen._on_timer_update()  # normally called sixty times a second


def _is_behind(screen):
    """Return whether a screen has pending layout or painting."""
    if screen._callbacks:
        return True
    if not screen.is_current:  # it catches up only when it is uncovered
        return False
    if screen._layout_required or screen._scroll_required or screen._dirty_widgets:
        return True
    # A screen behind a dialog requests another repaint after each one.
    return screen._repaint_required and screen is screen.app.screen
