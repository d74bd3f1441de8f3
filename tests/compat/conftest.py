from tests.answers.conftest import claude
from tests.compat.release import released
from tests.compat.release_59f187a import stored
from tests.machine import machine

__all__ = ["claude", "machine", "released", "stored"]
