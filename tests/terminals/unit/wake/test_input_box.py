"""Reading the input boxes of real agents."""

import json
from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.input_boxes import SHELL_MODE, STYLES
from sot_tui.engine.prompts.keyboard import is_at_empty_input_box
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.wake import input_box
from sot_tui.wake.input_box import DIALOG, DRAFT, NO_BOX, WORKING
from sot_tui.wake.replay import RecordingPlayer
from sot_tui.wake.sequences import PASTE
from sot_tui.wake.terminal import TerminalEmulator

DATA = Path(__file__).parents[3] / "data"
PASTED = {
    "pasted": "Rename the parser, then 日本語 👩‍👩‍👧 check every caller of it\nand run the tests",
    "pasted-long": "\n".join(f"line {number} of a long prompt" for number in range(60)),
}
OBSTACLES = {
    **dict.fromkeys(("fresh", "finished", "finished-after-error", "esc", "error", "refused", "vim-insert"), ""),
    **dict.fromkeys(("draft", "draft-cursor-at-start", "draft-below-empty-line", "menu", *PASTED), DRAFT),
    **dict.fromkeys(("trust", "permission", "model-offer", "model-offer-moved"), DIALOG),
    **dict.fromkeys(("wake-typed", "slash-menu"), DRAFT),
    "trust-menu": NO_BOX,
    "picker": NO_BOX,
    "shell": SHELL_MODE,
    "vim-normal": "its input box is in vim's normal mode",
    "working": WORKING,
}


def draw(recorded):
    terminal = TerminalEmulator(*recorded["size"])
    (column, line, visible) = recorded["cursor"]
    rows = "".join(f"\x1b[{number}H\x1b[m{row}" for number, row in enumerate(recorded["rows"], 1))
    terminal.feed(f"{rows}\x1b[{line + 1};{column + 1}H\x1b[?25{'lh'[visible]}".encode(), 0)
    return terminal.snapshot(0)


def screens(*situations, agent=tuple(STYLES)):
    """Parametrize a test with the recorded screens of these situations, or of all."""
    cases = [
        pytest.param(file.name.split("-")[0], recorded, id=f"{file.stem}-{recorded['situation']}-{recorded['size'][0]}")
        for file in sorted((DATA / "input-boxes").glob("*.jsonl"))
        if file.name.startswith(agent)
        for recorded in map(json.loads, file.read_text().splitlines())
        if not situations or recorded["situation"] in situations
    ]
    assert cases
    return pytest.mark.parametrize(("agent", "recorded"), cases)


@screens()
def test_only_the_empty_box_of_an_idle_agent_takes_a_prompt(agent, recorded):
    assert input_box.why_not_ready_for_prompt(draw(recorded), STYLES[agent]) == OBSTACLES[recorded["situation"]]


@screens()
@pytest.mark.slow
def test_box_holds_a_text_only_where_it_was_pasted(agent, recorded):
    screen = draw(recorded)
    situation = recorded["situation"]
    assert input_box.input_box_contains_only(screen, STYLES[agent], PASTED.get(situation, "another text")) == (
        situation in PASTED
    )


@screens("pasted")
def test_box_with_more_or_less_than_the_text_does_not_hold_it(agent, recorded):
    screen = draw(recorded)
    text = PASTED["pasted"]
    for other in (text.removeprefix("Rename the "), text.removesuffix(" tests"), f"{text} twice"):
        assert not input_box.input_box_contains_only(screen, STYLES[agent], other)


@screens("pasted", "pasted-long", "finished", "working", "permission", "draft")
def test_text_has_gone_once_the_box_is_empty_or_covered_or_holds_something_else(agent, recorded):
    situation = recorded["situation"]
    text = PASTED.get(situation, PASTED["pasted"])
    assert input_box.is_text_gone_from_input_box(draw(recorded), STYLES[agent], text) == (situation not in PASTED)


@screens("fresh", "finished", "finished-after-error", "working", "esc", "refused", "error")
def test_screen_tells_how_the_last_turn_ended(agent, recorded):
    expected = {"esc": "esc", "refused": "esc", "error": "error"}.get(recorded["situation"], "")
    if (agent, expected) == ("pi", "error"):  # it reports that itself
        expected = ""
    assert input_box.detect_why_turn_stopped(draw(recorded), agent) == expected


@screens("finished")
def test_conversation_that_speaks_of_keys_and_modes_is_no_dialog(agent, recorded):
    rows = [row.replace("Rename the parser", "NORMAL esc cancel") for row in recorded["rows"]]
    assert input_box.why_not_ready_for_prompt(draw({**recorded, "rows": rows}), STYLES[agent]) == ""


@screens("fresh", agent="opencode")
def test_box_that_names_no_model_yet_is_still_starting(agent, recorded):
    _, cursor, _ = recorded["cursor"]
    rows = [
        row[: row.find("┃") + 1] if number > cursor + 1 and "┃" in row else row
        for number, row in enumerate(recorded["rows"])
    ]
    assert input_box.why_not_ready_for_prompt(draw({**recorded, "rows": rows}), STYLES[agent]) == input_box.STARTING


@screens("menu")
def test_menu_names_the_command_that_enter_would_pick(agent, recorded):
    screen = draw(recorded)
    blank = TerminalEmulator(1, 1).snapshot(0)
    assert (
        input_box.read_selected_menu_entry(screen, STYLES[agent], blank)
        == {"gemini": "memory", "opencode": "new"}[agent]
    )
    assert input_box.read_selected_menu_entry(screen, STYLES[agent], screen) == ""


@pytest.mark.parametrize(
    "entry",
    [
        entry
        for entry in json.loads((DATA / "recordings/index.json").read_text())["recordings"]
        if entry["file"].startswith(("claude", "codex")) and entry["verdict"] != "working"
    ],
    ids=lambda entry: entry["file"],
)
@pytest.mark.slow
def test_older_versions_take_a_prompt_where_their_recording_says_free(entry):
    head, *events = map(json.loads, (DATA / "recordings" / entry["file"]).read_text().splitlines())
    replay = RecordingPlayer(head["width"], head["height"])
    for event in events:
        replay.feed_event(event)
    obstacle = input_box.why_not_ready_for_prompt(
        replay.snapshot_at(events[-1][0]).screen, STYLES[entry["file"].split("-")[0]]
    )
    assert (not obstacle) == (entry["verdict"] == "free"), obstacle


@pytest.mark.parametrize("heading", ["Command Center  by Project  g     │", "Agent command center  Group: Project  g"])
def test_codex_on_its_list_of_tasks_says_how_to_go_on(heading):
    terminal = TerminalEmulator(80, 24)
    terminal.feed(f"  {heading}\r\n  No tasks yet".encode(), 0.0)
    reason = input_box.why_not_ready_for_prompt(terminal.snapshot(0.0), STYLES["codex"])
    assert reason.startswith("Codex shows its list of tasks")


def test_hint_that_wraps_in_a_narrow_terminal_is_no_draft():
    rows = ["", "▄" * 38, " > \x1b[7m \x1b[m Type your message or", "   @path/to/file", "▀" * 38, " workspace"]
    screen = draw({"size": (38, 10), "cursor": (3, 2, False), "rows": rows})._replace(modes=frozenset({PASTE}))
    assert is_at_empty_input_box(TerminalSnapshot(screen, "ready", 0, False), catalog.BUILT_IN["gemini"])
