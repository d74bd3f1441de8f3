"""Worked examples of text budgets, conversion to plain text, and truncation with an ellipsis."""

import pytest
from hypothesis import given, strategies as st

from sot_tui.notify import text


@pytest.mark.parametrize(
    ("user", "assistant", "kept"),
    [
        ("u" * 6000, "a" * 6000, (4096, 4096)),
        ("u" * 4096, "a" * 4096, (4096, 4096)),
        ("u" * 5000, "a" * 3192, (5000, 3192)),
        ("u" * 5000, "a" * 3193, (4999, 3193)),
        ("€" * 2000, "a" * 4000, (4191, 4000)),
        ("😀" * 3000, "", (8192, 0)),
        ("ab" + "😀" * 2100, "a", (8188, 1)),
        ("", "a" * 9000, (0, 8192)),
        ("é" * 5000, "界" * 3000, (4096, 4095)),
        ("u" * 100, "a" * 9000, (100, 8092)),
        ("u" * 9000, "a" * 100, (8092, 100)),
    ],
)
def test_long_texts_each_keep_the_tail_that_fits_their_share_of_the_budget(
    user: str, assistant: str, kept: tuple[int, int]
) -> None:
    """NFR-17: each text is guaranteed 4096 bytes and may use whatever the other leaves."""
    got = text.trim_user_and_assistant_text_to_fit(user, assistant)
    assert (text.utf8_size(got[0]), text.utf8_size(got[1])) == kept
    assert user.endswith(got[0])
    assert assistant.endswith(got[1])


@given(st.text(), st.text(), st.integers(0, 40))
@pytest.mark.slow
def test_budget_sharing_and_tail_never_split_a_character(user: str, assistant: str, limit: int) -> None:
    """NFR-17: long text is cut from the front, between characters."""
    kept = text.trim_user_and_assistant_text_to_fit(user * 200, assistant * 300)
    assert text.utf8_size(kept[0]) + text.utf8_size(kept[1]) <= 8192
    assert text.utf8_size(text.keep_last_utf8_bytes(user, limit)) <= limit
    assert user.endswith(text.keep_last_utf8_bytes(user, limit))
    assert user.startswith(text.keep_first_utf8_bytes(user, limit))


@pytest.mark.parametrize(
    ("said", "shown"),
    [
        ("# **Allow** [the command](https://invalid)?", "Allow the command?"),
        ("> - ## 1. Deep *nest*", "Deep nest"),
        ("```\nrm -rf build\n```\nRun it?", "rm -rf build Run it?"),
        ("use `git_status` in src/my_file_name.py now", "use git_status in src/my_file_name.py now"),
        ("__init__.py and __all__", "__init__.py and all"),
        ("_path/to/file_ stays", "path/to/file stays"),
        ("*.go and **/*.ts", "*.go and **/*.ts"),
        ("snake_case_name and 2*3*4", "snake_case_name and 2*3*4"),
        ("~~gone~~ *a* _b_ ***c***", "gone a b c"),
        ('(*aside*) "_q_"', '(aside) "q"'),
        ("**bold**text **two words**, ok", "bold**text **two words, ok"),
        ("**a**b", "*a*b"),
        ("![shot](a.png) see [x] [y](u)", "shot see x] [y"),
        ("a\tb\x07c\x85d", "a b c d"),
        ("[1, 2, 3]", ""),
        ('{"a":1}', ""),
        ('```\n{"a":1}\n```', ""),
        ("{not json}", "{not json}"),
        ("- [ ] todo item", "[ ] todo item"),
        ("#tag", "#tag"),
        ("#", "#"),
        ("####### seven", "####### seven"),
        ("a\x1cb", "a b"),
    ],
)
def test_plain_text_conversion_strips_markup_and_keeps_the_words(said: str, shown: str) -> None:
    assert text.strip_markdown(said) == shown


@pytest.mark.parametrize(("said", "shown"), [("*a *", "*a *"), ("**a **", "*a *"), ("_x _", "_x _")])
def test_d2_plain_text_conversion_ends_if_the_only_closers_follow_a_blank(said: str, shown: str) -> None:
    assert text.strip_markdown(said) == shown


@pytest.mark.parametrize(("said", "shown"), [("**# Title**", "Title"), ("1.\nfoo", "foo"), ("`- x`", "x")])
def test_d3_markup_exposed_by_removing_other_markup_is_removed_too(said: str, shown: str) -> None:
    assert text.normalize_input_request_text(said) == shown
    assert text.is_normalized_input_request_text(shown)


MARKED = st.text(st.sampled_from('ab*_~`#>[](){}!-+1. \n\t\x07\x85…é😀"/\\'), max_size=400)


@given(st.one_of(MARKED, st.text(max_size=400)))
@pytest.mark.slow
def test_message_normalization_is_idempotent_and_stays_within_its_limit(said: str) -> None:
    """NFR-18: the message of an input event is stripped of markup and limited to 160 bytes."""
    got = text.normalize_input_request_text(said)
    assert text.normalize_input_request_text(got) == got
    assert text.is_normalized_input_request_text(got)
    assert text.utf8_size(got) <= 160
    assert not text.has_control_chars(got)
    assert text.strip_markdown(text.strip_markdown(said)) == text.strip_markdown(said)


@pytest.mark.parametrize("piece", ["*a", "(*", "*a*", "[x](", "`- ", "> ", "**_~~", "1. ", "_a _", "[["])
def test_plain_text_conversion_of_repetitive_hostile_text_ends_within_its_bound(piece: str) -> None:
    assert text.utf8_size(text.strip_markdown(piece * (40_000 // len(piece)))) <= 8192


@pytest.mark.parametrize(
    ("said", "limit", "shown"),
    [
        ("a" * 160, 160, "a" * 160),
        ("a" * 161, 160, "a" * 157 + "…"),
        (" ".join(["word"] * 40), 160, " ".join(["word"] * 31) + "…"),
        ("é" * 100, 160, "é" * 78 + "…"),
        ("界" * 60, 160, "界" * 52 + "…"),
        ("a" + "界" * 60, 160, "a" + "界" * 52 + "…"),
        ("😀" * 41, 160, "😀" * 39 + "…"),
        ("a" * 156 + " bbbb", 160, "a" * 156 + "…"),
        ("run the criteria sweep then review", 20, "run the criteria…"),
        ("aaa bbb ccc", 10, "aaa…"),
        ("héllo wörld hére wé gö ãgain", 12, "héllo…"),
        ("abcdef", 2, "…"),
        ("abcdef", 3, "…"),
        ("abcdef", 4, "a…"),
        ("😀" * 60, 200, "😀" * 49 + "…"),
        ("月" * 180, 200, "月" * 65 + "…"),
    ],
)
def test_head_of_a_long_text_is_its_beginning_and_an_ellipsis(said: str, limit: int, shown: str) -> None:
    assert text.truncate_end(said, limit) == shown


@pytest.mark.parametrize(
    ("said", "limit", "shown"),
    [
        ("a" * 161, 160, "…" + "a" * 157),
        (" ".join(["word"] * 40), 160, "…" + " ".join(["word"] * 31)),
        ("界" * 60, 160, "…" + "界" * 52),
        ("the meaningful ask is at the end", 16, "…at the end"),
        ("aaaa bbb ccc", 10, "…ccc"),
        ("wörld" * 5, 10, "…dwörld"),
        ("abcdef", 2, "…"),
    ],
)
def test_tail_of_a_long_text_is_an_ellipsis_and_its_end(said: str, limit: int, shown: str) -> None:
    assert text.truncate_start(said, limit) == shown


def test_head_of_a_long_composed_body_fits_and_ends_in_an_ellipsis() -> None:
    got = text.truncate_end("完" * 100, text.COMPOSED_BYTES)
    assert text.utf8_size(got) <= 200
    assert got.endswith("…")


@pytest.mark.guard
def test_push_shows_none_of_a_text_that_is_json():
    assert not text.strip_markdown('["a](b)", "token"]')
