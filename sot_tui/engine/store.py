"""The engine's copy of what a state file holds. Every change is saved before it is shown or acted on."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager

from sot_tui.base.errors import RefusedError, UnreadableError
lazy from sot_tui.base.json_file import StateFile
lazy from sot_tui.engine.core import EngineCore


class Store[T]:
    """Keeps `contents` in step with a file. `async with` loads it and keeps other writers out.

    Failures raise UnreadableError. A damaged file fails every load until the user has dealt with it.
    """

    def __init__(self, core: EngineCore, file: StateFile[T], executor: str) -> None:
        self._core = core
        self._file = file
        self._executor = executor
        self._is_loaded = False
        self.lock = asyncio.Lock()
        self.contents = file.get_empty()

    async def __aenter__(self) -> None:
        await self.lock.acquire()
        try:
            await self.load()
        except BaseException:
            self.lock.release()
            raise

    async def __aexit__(self, *_: object) -> None:
        self.lock.release()

    async def load(self) -> T:
        """Read the file, unless `contents` is known to be current."""
        if not self._is_loaded:
            core = self._core
            contents = await core.run_in_thread(self._executor, self._file.load, core.home.disk, core.environ)
            if not self._is_loaded:  # another caller may have been faster
                self._set_contents(contents)
        return self.contents

    async def _write(self, contents: T) -> None:
        core = self._core
        try:
            await core.run_in_thread(self._executor, self._file.save, core.home.disk, core.environ, contents)
        except BaseException:
            self._is_loaded = False  # after a failure or a cancellation, only the file knows
            raise
        self._set_contents(contents)

    def _set_contents(self, contents: T) -> None:
        self.contents = contents
        self._is_loaded = True
        self._publish()

    def _publish(self) -> None:
        """Show `contents` in the fleet, after it was loaded or saved."""


@contextmanager
def refusing_file_errors() -> Iterator[None]:
    """Convert UnreadableError to RefusedError, so that the current command returns a failed result."""
    try:
        yield
    except UnreadableError as error:
        raise RefusedError(error.message) from error
