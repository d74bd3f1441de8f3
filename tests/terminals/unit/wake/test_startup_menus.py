"""A menu that an agent shows before its first turn is never pasted into, and can be answered."""

import pytest

from sot_tui.wake import choices, dialog, input_box
from tests.agents.defined.test_input_fields import describe, frame
from tests.terminals.unit.wake.test_doubtful_screens import CURSOR, HIDE, RULE, draw as draw_lines
from tests.terminals.unit.wake.test_input_box import draw, screens

pytestmark = pytest.mark.guard


@screens("model-offer", "model-offer-moved")
def test_offer_of_a_newer_model_is_declined_by_its_option_since_esc_would_accept_it(agent, recorded):
    screen = draw(recorded)
    menu = choices.parse_dialog(screen)
    assert dialog.detect_dialog(screen).line == "Meet GPT-6 Sol", agent
    assert menu.labels[menu.deny_option_index] == "Use existing model"
    assert not menu.is_truncated


@screens("trust-menu", agent="vibe")
def test_row_of_numbered_buttons_is_answered_with_arrows(agent, recorded):
    menu = choices.parse_dialog(draw(recorded))
    assert menu.labels == ("Trust folder", "Don't trust"), agent
    assert menu.next_key_to_select_option(1) == ("right", False)


@pytest.mark.parametrize(
    "lines",
    [
        (f"> {CURSOR}1. Now", "  2. Later", "", "Enter to select"),
        ("> 1) Now", "  2) Later", CURSOR),
        ("› 1. Now", f"  2. Later{CURSOR}{HIDE}"),
        ("→ Now", "  Later", f"  ↑↓ move, Enter to confirm{CURSOR}"),
        frame(f"> {CURSOR}Now", "  Later", "", "Enter to select")[:-1],
    ],
)
def test_menu_of_an_unknown_design_is_answered_with_arrows(lines):
    screen = draw_lines("Update", *lines)
    menu = choices.parse_dialog(screen)
    assert (menu.labels, menu.next_key_to_select_option(1)) == (("Now", "Later"), ("down", False))
    assert input_box.why_not_ready_for_prompt(screen, describe())


@pytest.mark.parametrize(
    "lines",
    [
        ("> 1. pears", f"  2. plums{CURSOR}"),
        ("> 1. pears", f"  2. plums{CURSOR}", "", "Enter to send"),
        (RULE, "> 1. pears", f"  2. plums{CURSOR}{HIDE}", RULE),
        frame("> 1. pears", f"  2. plums{CURSOR}{HIDE}")[:-1],
        ("> 1. Now", "  2. Later", "Enter to select", f"> {CURSOR}"),
    ],
)
def test_list_in_a_draft_or_an_answered_menu_is_no_menu(lines):
    assert choices.parse_dialog(draw_lines(*lines)) is None
