"""An input box may be submitted only if it holds just our text, or the placeholder of our paste."""

import json

import pytest

from sot_tui.agents.input_boxes import STYLES, get_input_box_style
from sot_tui.wake.input_box import input_box_contains_only, is_text_gone_from_input_box
from tests.agents.defined.test_input_fields import DEFINITIONS
from tests.terminals.unit.wake.test_doubtful_screens import CLAUDE, CODEX, CURSOR, MARK, box
from tests.terminals.unit.wake.test_input_box import DATA, PASTED, draw

pytestmark = pytest.mark.guard

TEXTS = {
    **PASTED,
    "three-lines": "a\n\nb",
    "wide": "é😀\t日本 word " * 110 + "end",
    "empty-lines": "\n\n" + "x😀\ty\n\n" * 12 + "end",
    "huge": "\n".join(f"line {number} {'of a long prompt ' * 5}." for number in range(400)),
    "wrapped": " ".join(f"w{number}" for number in range(90)),
    "scrolled": "\n".join(f"{'word ' * 18}{number}" for number in range(9)),
    "slash": "/compact",
}
LONG = PASTED["pasted-long"]


@pytest.mark.parametrize("path", sorted((DATA / "input-boxes/pastes").iterdir()), ids=lambda path: path.stem)
def test_real_agents_box_holds_what_was_pasted_and_no_other_text(path):
    style = get_input_box_style(DEFINITIONS[path.stem])
    for recorded in map(json.loads, path.read_text().splitlines()):
        screen = draw(recorded)
        text = TEXTS[recorded["situation"]]
        assert input_box_contains_only(screen, style, text), recorded["situation"]
        for other in ("hello", f"{text}\n{text} again"):
            assert not input_box_contains_only(screen, style, other), recorded["situation"]


@pytest.mark.parametrize(
    ("agent", "shown", "text"),
    [
        ("claude", f"hello{CURSOR} pears", "hello"),
        ("claude", f"hello{CURSOR}\r\n  pears", "hello"),
        ("claude", f"hello{CURSOR}\r\n", "hello"),
        ("claude", f"hello\r\n  {CURSOR}", "hello"),
        ("claude", f"שלום hello{CURSOR}", "hello"),
        ("claude", f"hello 🍐{CURSOR}", "hello"),
        ("claude", f"two{CURSOR}", "one\ntwo"),
        ("claude", f"/compact {CURSOR}[Pasted text #1]", "/compact"),
        ("claude", f"[Pasted text #1]{CURSOR}", "hello"),
        ("claude", f"[Pasted text #1][Pasted text #2]{CURSOR}", LONG),
        ("claude", f"[Pasted text #1]one\r\n  two{CURSOR}", "one\ntwo"),
        ("claude", f"[Pasted text #1 +60 lines]{CURSOR}", LONG),
        ("claude", f"long[Pasted text #1 +59 lines]{CURSOR}", LONG),
        ("claude", f"line[Pasted text #1 +59 lines]{CURSOR}", LONG),
        ("claude", f"[Image #1]{CURSOR}", LONG),
        ("codex", f"hello{CURSOR}\r\n  pears", "hello"),
        ("codex", f"[Pasted Content 1488 chars]{CURSOR}", LONG),
        ("pi", f"line[paste #1 +60 lines]{CURSOR}", LONG),
    ],
    ids=lambda value: value[:40],
)
def test_box_with_anything_foreign_is_not_ours(agent, shown, text):
    mark = {"claude": MARK, "codex": "› ", "pi": ""}[agent]
    assert not input_box_contains_only(box(mark + shown), STYLES[agent], text)


def test_image_is_ours_only_if_we_pasted_it_or_its_path():
    screen = box(f"{MARK}see [Image #1] now{CURSOR}")
    assert input_box_contains_only(screen, CLAUDE, "see  now", images=1)
    assert input_box_contains_only(screen, CLAUDE, "see\n/srv/a.png\nnow", images=0)
    assert not input_box_contains_only(screen, CLAUDE, "see  now", images=0)


def test_text_that_an_image_divides_may_have_two_placeholders():
    screen = box("› [Pasted Content 1489 chars][Image #1]", f"  [Pasted Content 1490 chars]{CURSOR}")
    assert input_box_contains_only(screen, CODEX, f"{LONG} {LONG}", images=1)


def test_text_may_itself_speak_of_a_placeholder():
    assert input_box_contains_only(box(f"{MARK}why [Pasted text #1]?{CURSOR}"), CLAUDE, "why [Pasted text #1]?")


def test_text_behind_a_draft_has_not_left_the_box():
    text = "rename the parser and test it"
    assert not is_text_gone_from_input_box(box(f"{MARK}pears {text}{CURSOR}"), CLAUDE, text)
