"""Addresses and paths as the user types them."""

import pytest

from sot_tui.base import user_input
from sot_tui.base.errors import UsageError

pytestmark = pytest.mark.guard


def test_neither_of_two_addresses_that_differ_only_in_case_is_guessed():
    with pytest.raises(UsageError):
        user_input.parse_handle("api", ["Api", "API"])


def test_local_disk_does_not_decide_a_path_for_another_machine(tmp_path):
    (tmp_path / "'a'").touch()
    assert user_input.resolve_typed_path("'a'", user_input.RemoteEnvironmentVariables(), str(tmp_path)).endswith("/a")
