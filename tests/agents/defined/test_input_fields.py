"""The input fields that a file can describe: those of three real agents, and other common designs."""

import pytest

from sot_tui.agents import custom_agents, terminal_status
from sot_tui.agents.input_boxes import get_input_box_style
from sot_tui.base.disk import Disk
from sot_tui.wake import input_box, prompt
from sot_tui.wake.screen_lines import read_screen_lines
from sot_tui.wake.turn_endings import read_answer_end
from tests.terminals.unit.wake.test_doubtful_screens import CURSOR, DIM, PLAIN, RULE, draw as draw_lines
from tests.terminals.unit.wake.test_input_box import DATA, draw, screens

pytestmark = pytest.mark.guard

DEFINITIONS = custom_agents.load_agent_definitions(Disk(), {"XDG_CONFIG_HOME": str(DATA / "input-boxes")}).tables
DEFINED = ("aider", "crush", "vibe")


def describe(mark=">", **keys):
    return get_input_box_style(DEFINITIONS["vibe"].replace(input=(("mark", mark), *keys.items())))


def frame(*lines):
    return ("╭" + "─" * 28 + "╮", *(f"│ {line}\x1b[30G│" for line in lines), "╰" + "─" * 28 + "╯", "a footer")


@screens(agent=DEFINED)
def test_file_tells_a_real_agents_state_and_whether_its_field_is_free(agent, recorded):
    screen = draw(recorded)
    situation = recorded["situation"]
    state = terminal_status.infer_agent_status_from_screen(read_screen_lines(screen), DEFINITIONS[agent], 0).state
    field = prompt.read_input_box_state(screen, DEFINITIONS[agent])
    if situation == "working":
        assert state == "working"
    elif situation in {"permission", "picker", "trust-menu"}:
        assert (state, field.verdict.value) == ("blocked", "refused")
    elif situation.startswith("draft"):
        assert field.reason == input_box.DRAFT
    else:
        assert state == ("" if agent == "vibe" else "idle")  # Mistral Vibe reports that itself
        assert field.verdict.value == ("holds-wake-line" if situation == "wake-typed" else "free")


@screens("finished", agent=("crush", "vibe"))
def test_rule_with_a_label_is_not_the_end_of_the_answer(agent, recorded):
    assert read_answer_end(draw(recorded), DEFINITIONS[agent]).endswith("Hello from the stand-in.")


@pytest.mark.parametrize(
    ("keys", "lines"),
    [
        ({}, ("> pears", "Done.", f"> {CURSOR}")),
        ({}, (f"> {CURSOR}", "", f"{DIM}a footer{PLAIN}")),
        ({}, (RULE, f"> {CURSOR}", "", "", RULE)),
        ({}, (RULE, "", f"> {CURSOR}", "", RULE)),
        ({"mark": "│ >"}, frame(f"> {CURSOR}", "")),
        ({"mark": "🐦🐦 > "}, (f"🐦🐦 > {CURSOR}",)),
        ({"mark": "┃ ", "margin": "┃ "}, (f"┃ {CURSOR}", "┃", "┃", "a footer")),
        ({"margin": r"\.\.\. "}, ("> a prompt with no answer", f"> {CURSOR}", "a footer")),
        ({"margin": "  "}, (f"> {CURSOR}", "", "a footer")),
    ],
)
def test_empty_field_takes_a_prompt_and_then_holds_it(keys, lines):
    style = describe(**keys)
    assert input_box.why_not_ready_for_prompt(draw_lines(*lines), style) == ""
    typed = draw_lines(*(line.replace(CURSOR, f"hello{CURSOR}") for line in lines))
    assert input_box.input_box_contains_only(typed, style, "hello")


@pytest.mark.parametrize(
    ("keys", "lines"),
    [
        ({}, ("> pears", f"> {CURSOR}")),
        ({}, (">", f"> {CURSOR}")),
        ({}, (f"> {CURSOR}", "> pears")),
        ({}, (f"> {CURSOR}", "pears")),
        ({}, ("> " + "pears " * 9, f"> {CURSOR}")),
        ({}, ("> " + "pears " * 6, "  plums", f"> {CURSOR}")),
        ({}, (RULE, f"> {CURSOR}", "", "  pears", RULE)),
        ({}, (RULE, f"> {CURSOR}", "  >", RULE)),
        ({}, (RULE, ">", f"  {CURSOR}", "", RULE)),
        ({}, (" ↑ 3 more ".center(len(RULE), "─"), f"> {CURSOR}", RULE)),
        ({"mark": "│ >"}, frame(f"> {CURSOR}", "  pears")),
        ({"mark": "┃ ", "margin": "┃ "}, ("┃ pears", f"┃ {CURSOR}", "┃")),
        ({"margin": ":"}, (f": {CURSOR}", ":", ":")),
    ],
)
def test_draft_on_any_row_is_neither_typed_into_nor_submitted(keys, lines):
    style = describe(**keys)
    assert input_box.why_not_ready_for_prompt(draw_lines(*lines), style) == input_box.DRAFT
    typed = draw_lines(*(line.replace(CURSOR, f"hello{CURSOR}") for line in lines))
    assert not input_box.input_box_contains_only(typed, style, "hello")


@pytest.mark.parametrize("margin", ["", "> "])
@pytest.mark.parametrize("text", ["one\ntwo", "one\n> quoted\ntwo", "one\n\n> quoted", "x" * 38, "x" * 38 + "> y"])
def test_prompt_is_recognised_whether_or_not_the_mark_is_repeated(margin, text):
    screen = draw_lines("> " + text.replace("\n", f"\r\n{margin}") + CURSOR)
    assert input_box.input_box_contains_only(screen, describe(), text)
