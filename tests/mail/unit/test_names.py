"""A sender's program is named however little room its title leaves."""

import pytest

from sot_tui.fleet.labels import AgentLabel, find_program_at_address
from sot_tui.screens import show
from sot_tui.screens.mail.names import Party, join_names
from tests.support.state_scene import NOW, make_entry, make_fleet, make_row

AUTHOR = Party("Have Codex review the rate limiter of the checkout service", program="Claude Code")
REVIEWER = Party("レート制限を確認する", "@shop-box", program="Codex")


@pytest.mark.parametrize(
    ("party", "cells", "name"),
    [
        (AUTHOR, 80, f"Claude Code · {AUTHOR.title}"),
        (AUTHOR, 20, "Claude · Have Codex…"),
        (AUTHOR, 10, "Claude"),
        (REVIEWER, 18, "Codex @shop-box"),
        (REVIEWER, 10, "Codex @sh…"),
    ],
)
def test_title_and_address_give_way_to_the_program(party, cells, name):
    assert party.fit(cells) == name


def test_conversation_names_both_programs_at_every_width():
    for cells in range(16, 120):
        names = join_names(AUTHOR, ", ", REVIEWER, cells)
        assert names.startswith("Claude")
        assert ", Codex" in names
        assert show.cell_width(names) <= cells


def test_program_is_unknown_for_a_stranger_and_for_mail_from_before_the_agent():
    fleet = make_fleet(make_row(agent="codex", handle="h", created_at=NOW + 0.5), make_entry(workspace_id="r"))
    senders = [("h", NOW), ("h", NOW - 1), ("gone", NOW)]
    assert [find_program_at_address(fleet, *sender) for sender in senders] == ["Codex", "", ""]


def test_program_comes_first_in_the_title_of_a_notification():
    assert AgentLabel("shop", "Rate limiter", "codex").as_sender == "Codex · shop · Rate limiter"
