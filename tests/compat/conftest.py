from tests.compat.release import released
from tests.machine import machine

__all__ = ["machine", "released"]
