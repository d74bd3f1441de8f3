"""Lets a feature register its background services. `engine/service.py` imports the features and starts these.

A feature registers its command handlers with `engine/commands.py`, and reaches other features with `core.get`.
Services start in no particular order, so each waits for what it needs.
"""

from collections.abc import Awaitable, Callable

from sot_tui.base.records import Record
lazy from sot_tui.engine.core import EngineCore

type RunService = Callable[[EngineCore, Callable[[], None]], Awaitable[None]]


class ServiceSpec(Record):
    run: RunService
    writes: bool
    only_if: Callable[[EngineCore], bool]


SERVICES: dict[str, ServiceSpec] = {}


def add_service(
    name: str, run: RunService, *, writes: bool = True, only_if: Callable[[EngineCore], bool] = lambda _: True
) -> None:
    """Have every engine call `run(core, mark_healthy)`, and again after each failure, which users see under `name`.

    A service that `writes` runs only in the engine that holds the daemon lock. Until a service has started, `only_if`
    is asked again whenever the engine's role or the settings change.
    """
    if name in SERVICES:
        raise TypeError(f"two services are named {name!r}")
    SERVICES[name] = ServiceSpec(run, writes, only_if)
