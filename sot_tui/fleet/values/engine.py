"""An engine's role, and the failures of its services."""

from enum import Enum

from msgspec import field

from sot_tui.base.records import Record


class ServiceFailure(Record):
    """An ongoing failure of one of the engine's services."""

    service: str = field(name="duty")
    message: str = field(name="sentence")
    since: float


class EngineRole(Enum):
    """Whether an engine runs the services that write to the comm home, or only reads."""

    HOST = "host"
    """Runs the services: sends the operator's heartbeat, polls, files messages and clears flags."""
    VIEWER = "viewer"
    """Only reads while another dashboard runs the services, and takes over when that one exits."""
    READ_ONLY = "read_only"
    """Only reads, and never takes over."""
