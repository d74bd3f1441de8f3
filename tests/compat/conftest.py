from tests.answers.conftest import claude
from tests.compat.release import released
from tests.compat.release_049137a import morning
from tests.compat.release_2d6cb4a import decided
from tests.compat.release_59f187a import stored
from tests.compat.release_473d09c import tried
from tests.compat.release_b0aee30 import night
from tests.compat.release_b35f239 import shop
from tests.compat.release_d538620 import whole_day
from tests.compat.release_f219219 import midnight
from tests.support.machine import machine
from tests.support.second_machine import other_machines

__all__ = [
    "claude",
    "decided",
    "machine",
    "midnight",
    "morning",
    "night",
    "other_machines",
    "released",
    "shop",
    "stored",
    "tried",
    "whole_day",
]
