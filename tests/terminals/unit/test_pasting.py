"""Pasted text never acts as keys."""

import pytest
from textual import events

from sot_tui.screens.internals.key_parser import KeyParser


@pytest.mark.parametrize("size", [1, 4, 7, 100])
def test_paste_with_escape_sequences_stays_one_text_however_it_is_read(size):
    data = "a\x1b[200~log \x1b[31mq\x1b]2;1\x1b[201~b\x1b[200~x\x1b[201~"
    parser = KeyParser()
    messages = [message for at in range(0, len(data), size) for message in parser.feed(data[at : at + size])]
    texts = [f"<{message.text}>" if isinstance(message, events.Paste) else message.key for message in messages]
    assert texts == ["a", "<log q␛]2;1>", "b", "<x>"]
