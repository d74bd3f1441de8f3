"""What is pasted for a prompt."""

import pytest
from hypothesis import given, strategies as st

from sot_tui.agents.input_boxes import STYLES
from sot_tui.wake import pastes


@pytest.mark.parametrize(
    ("agent", "text", "pasted"),
    [
        ("pi", "a backslash\\", ["a backslash\\ "]),
        ("codex", "see @README", ["see @README "]),
        ("opencode", "see @README", ["see @README "]),
        ("opencode", "it keeps a space", ["it keeps a space"]),
        ("codex", "!important", [" ", "!important "]),
        ("codex", "/tmp is full", [" ", "/tmp is full "]),
        ("claude", "/a/b differs from @c", [" ", "/a/b differs from @c "]),
        ("claude", "/dev @c", ["/dev @c "]),
        ("gemini", "!important", ["!important "]),
        ("gemini", "/memory show", ["/memory show"]),
        ("claude", "/clear", ["/clear "]),
        ("claude", "one\n\ntwo", ["one\n", "\n", "two "]),
    ],
)
def test_text_is_pasted_so_that_enter_sends_it_unchanged(agent, text, pasted):
    assert pastes.split_into_pastes(text, STYLES[agent]) == pasted


@pytest.mark.parametrize(
    ("agent", "text", "reason"), [("pi", " !ls", "shell"), ("copilot", "!ls", "shell"), ("claude", "\x03\n", "empty")]
)
def test_text_that_would_not_be_a_prompt_is_refused(agent, text, reason):
    with pytest.raises(pastes.UntypablePrompt, match=reason):
        pastes.split_into_pastes(pastes.sanitize_prompt(text), STYLES[agent])


@given(st.text(), st.sampled_from(sorted(STYLES)))
def test_pastes_join_to_the_text_and_hold_no_control_characters(prompt, agent):
    text = pastes.sanitize_prompt(f"a{prompt * 30}")
    pasted = "".join(pastes.split_into_pastes(text, STYLES[agent]))
    assert pasted.removesuffix(" ") == text
    assert not any((char < " " and char not in "\t\n") or "\x7f" <= char <= "\x9f" for char in pasted)


def test_claude_gets_no_piece_that_it_would_mark_as_pasted():
    pieces = pastes.split_into_pastes("🙂" * 2000 + "\nshort\n" * 5, STYLES["claude"])
    assert max(len(piece.encode("utf-16-le")) // 2 for piece in pieces) < 800
    assert max(piece.count("\n") for piece in pieces) == 1
