"""What holds for every command line, path, text file, recording and inbox."""

import json
import shlex
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import strategies as st

from sot_tui.base import options, text_encoding, toml_file, user_input
from sot_tui.cli.commands.recordings import screen
from sot_tui.comm import facts, frames, inbox
from sot_tui.wake import asciicast
from tests.support.examples import given_few_or_many
from tests.support.mailbox import mail_home

pytestmark = pytest.mark.bytes

USAGE = "Usage: x [--file PATH] [--all] TEXT..."
WORDS = st.lists(st.sampled_from(["--file", "--all", "--", "-h"]) | st.text("-a= 1", max_size=4), max_size=5)
ODD = "ab \\'\"$~ü#=\n"


@given_few_or_many(WORDS, few=60, many=5000)
def test_words_after_two_dashes_or_within_text_are_unchanged(words):
    assert options.parse_args(["--all", "--", *words], USAGE) == ([("--all", "")], words)
    assert options.parse_args(["hi", *words], USAGE, 0) == ([], ["hi", *words])
    with pytest.raises(options.CommandLineError):
        options.parse_args(["-x", *words], USAGE, 0)


@given_few_or_many(st.text(ODD.replace("$", "").replace("~", "")), st.lists(st.text(ODD)), few=60, many=5000)
@pytest.mark.guard
def test_command_with_nothing_to_expand_splits_as_shlex_does(text, words):
    assert user_input.split_shell_command(shlex.join(words), {"a": "no"}) == words
    expected = found = None
    with suppress(ValueError):
        expected = shlex.split(text)
    with suppress(ValueError):
        found = user_input.split_shell_command(text, {})
    assert found == expected


@given_few_or_many(st.text(ODD, max_size=8), few=40, many=3000)
def test_plain_quoted_or_escaped_folder_is_found(middle):
    name = f"x{middle}x"
    with TemporaryDirectory() as home:
        Path(home, name).mkdir()
        escaped = "".join(f"\\{char}" for char in name)
        for text in (name, f"~/{name}", f"$HOME/{escaped}", shlex.quote(f"{home}/{name}") + " "):
            assert user_input.resolve_typed_path(text, {"HOME": home}, home) == f"{home}/{name}"


@given_few_or_many(st.text("aü项😀\r\n"), few=30, many=3000)
def test_text_is_unchanged_in_any_unicode_encoding(text):
    for encoding in ("utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"):
        assert text_encoding.decode_text(f"\ufeff{text}".encode(encoding)) == text


@given_few_or_many(st.lists(st.sampled_from(["=", " ", "Yes", "#", '"', "'", "\n", ","])), few=30, many=3000)
def test_toml_string_that_resembles_a_boolean_is_untouched(parts):
    text = "".join(parts)
    assert toml_file.parse_toml(f"a = {json.dumps(text)}\nb = No") == {"a": text, "b": False}


@given_few_or_many(st.sets(st.text("aAbB", min_size=1, max_size=2)), few=20, many=1000)
def test_exactly_typed_handle_never_selects_another(known):
    assert all(user_input.parse_handle(f"@{name}", known) == name for name in known)


@pytest.mark.parametrize("verb", facts.StatusSubcommand)
@pytest.mark.guard
def test_every_text_in_an_entry_is_bounded_whichever_verb_writes_it(verb):
    entry = facts.apply_status_to_registry_entry({"note": "x" * 9999}, verb, "y" * 9999, "", "now")
    assert max(len(str(value)) for value in entry.values()) <= facts.TEXT_LIMIT


ANY = st.sampled_from([0.5, -1, float("nan"), 10**400, None, [], "x", "\ud83d", "0x0", "3x2", "99999x9"])


@given_few_or_many(st.lists(st.tuples(st.just(1) | ANY, st.sampled_from("orix"), ANY), max_size=3), few=60, many=3000)
@pytest.mark.guard
def test_accepted_recording_can_be_replayed(events):
    try:
        cast = asciicast.parse_asciicast("\n".join(map(json.dumps, [{"width": 9, "height": 3}, *events])).encode())
    except ValueError:
        return
    screen.replay_recording_until(*cast, None)


def test_recording_cut_at_any_byte_keeps_its_whole_events():
    start = b'{"width":9,"height":3}\n[1,"o","a"]\n'
    last = '[2,"o","项😀"]'.encode()
    assert all(asciicast.parse_asciicast(start + last[:cut])[2] == [(1, "o", "a")] for cut in range(len(last)))


def test_count_parses_only_the_added_message(comm_home, monkeypatch):
    home = mail_home(comm_home)
    line = frames.encode_frame("a", "h", "r", "hi", "t")
    Path(home.inbox_path("h")).write_bytes(line * 5000)
    inbox.count_unread(home, "h")
    inbox_file = Path(home.inbox_path("h"))
    parsed = []
    with inbox_file.open("ab") as file:
        file.write(line)
    monkeypatch.setattr(frames, "is_message_addressed_to", lambda line, _: parsed.append(line) or True)
    assert (inbox.count_unread(home, "h").unread, len(parsed)) == (5001, 1)


STEPS = st.lists(st.sampled_from(["h", "h", "", "half", "cut", "poll", "4", "3 1-1", "t2"]), min_size=1, max_size=3)


@given_few_or_many(st.lists(STEPS, max_size=8), few=30, many=2000)
def test_incremental_count_equals_a_fresh_one(rounds):
    with TemporaryDirectory() as folder:
        home = mail_home(Path(folder))
        data = b""
        serial = 0
        for steps in [["h", "h"], *rounds]:
            for step in steps:
                serial += 1
                if step in {"h", "", "half"}:
                    line = frames.encode_frame("a", step, "r", "x" * 40_000, f"t{serial}")
                    data += line[:9] if step == "half" else line
                elif step == "cut":
                    data = data[: data.rfind(b"\n", 0, -1) + 1]
                elif step == "poll":
                    inbox.save_read_position(home, "h", inbox.read_unread_batch(home, "h"))
                else:
                    Path(home.cursor_path("h")).write_text(step)
                Path(home.inbox_path("h")).write_bytes(data)
            assert inbox.count_unread(home, "h") == inbox.count_unread(home, "h", limit=1000)
