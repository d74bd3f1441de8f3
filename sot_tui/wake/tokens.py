"""Splits a program's output into text, control characters and escape sequences, across read boundaries.

The grammar is ECMA-48 as the VT500 parsers read it: parameter bytes, intermediates, one final byte; ESC restarts, CAN
and SUB cancel; DCS, SOS, PM, APC and OSC strings are consumed to their terminator. Complete tokens are matched by one
regular expression, and split or unusual ones go through a state machine one character at a time. Nothing raises, no
part of a sequence is emitted as text, no text after one is lost, and the buffer for an unfinished one is bounded.
"""

import codecs
import re
from typing import Protocol

from sot_tui.wake.passthrough import COPY_LIMIT

_TEXT = r"[^\x00-\x1f\x7f-\x9f]"
_TOKEN = re.compile(
    rf"({_TEXT}+)"  # 1: text
    r"|(\x1b\[[0-?]{0,240}[ -/]{0,15}[@-~])"  # 2: a control sequence, within the state machine's length limit
    r"|\x1b\]([^\x00-\x1f\x7f]{0,4096})(\x07|\x1b\\)"  # 3, 4: an OSC command and its terminator
    r"|\x1b([()][0-9A-Z]|[0-9=>DEHMZcno|}~])"  # 5: a simple escape, or a character set selection
    rf"|((?:\r\n{_TEXT}*(?:\x1b\[[0-9;:]{{0,240}}m{_TEXT}*){{0,32}}(?=\r\n)){{1,32}})"  # 6: lines of a log
    r"|([\x00-\x1a\x1c-\x1f])"  # 7: a control character
    r"|(\x1b)"  # 8: any other escape, left to the state machine
    r"|[\x7f-\x9f]+"  # DEL and C1 characters, which are ignored
)
# The groups of `_TOKEN`. A token's kind is the last group that it matches.
_PLAIN_TEXT = 1
_CONTROL_SEQUENCE = 2
_OSC_PAYLOAD = 3
_OSC_END = 4
_SIMPLE_ESCAPE = 5
_LOG_LINES = 6
_CONTROL_CHARACTER = 7
_OTHER_ESCAPE = 8

_SEQUENCE = re.compile(r"[0-?]*[ -/]*[@-~]")
"""What follows ESC [ in a control sequence: parameters, intermediate bytes and a final byte, such as `1;31m`."""
_STRING_END = re.compile(r"[\x07\x18\x1a\x1b]")
"""What ends a control string such as a window title: BEL, CAN, SUB or ESC."""
_MAX_SEQUENCE_CHARS = 256
"""Maximum characters of a control sequence. A longer one is consumed and ignored."""
_MAX_STRING_CHARS = 16384
"""Maximum characters of an OSC command other than a clipboard write. A longer one is consumed and ignored."""

_STRING_INTRODUCERS = {"P": "dcs", "X": "sos", "^": "pm", "_": "apc", "]": "osc", "k": "name"}
"""The characters that start a string sequence. `k` sets the window name in screen and tmux."""


class TerminalOutputHandler(Protocol):
    """Receives the tokens that the tokenizer finds in a program's output."""

    def handle_text(self, text: str) -> None:
        """Handle a run of printable text."""

    def handle_lines(self, lines: list[str]) -> None:
        """Handle lines that contain only text and SGR sequences. Each is preceded and followed by CR LF."""

    def handle_control(self, char: str) -> None:
        """Handle one C0 control character."""

    def handle_escape(self, sequence: str) -> None:
        """Handle an escape sequence, given as its intermediates and final character."""

    def handle_csi(self, sequence: str) -> None:
        """Handle a complete control sequence, including its `ESC [`."""

    def handle_osc(self, payload: str, end: str) -> None:
        """Handle an OSC command, given its payload and its terminator."""


class OutputTokenizer:
    """An incremental tokenizer for terminal output, which can resume in the middle of a sequence."""

    def __init__(self, sink: TerminalOutputHandler) -> None:
        self._sink = sink
        self._decode = codecs.getincrementaldecoder("utf-8")("replace").decode
        self._state = ""
        """Empty between sequences. Otherwise `esc`, `inter`, `csi`, `skip` (too long), or the kind of a string."""
        self._buffer: list[str] = []
        self._buffer_length = 0

    @property
    def is_inside_sequence(self) -> bool:
        """Whether the last chunk of output ended in the middle of an escape sequence."""
        return bool(self._state)

    def feed(self, data: bytes) -> None:
        """Tokenize a chunk of output, which may end in the middle of a character or sequence."""
        text = self._decode(data)
        sink = self._sink
        draw = sink.handle_text
        sequence = sink.handle_csi
        control = sink.handle_control
        offset = 0
        end = len(text)
        while offset < end:
            # `_OTHER_ESCAPE` leaves the inner loop for the state machine, which runs here until the sequence has ended.
            if self._state:
                offset = self._resume_escape_sequence(text, offset)
                continue
            for match in _TOKEN.finditer(text, offset):
                kind = match.lastindex
                if kind == _CONTROL_SEQUENCE:
                    sequence(match[0])
                elif kind == _PLAIN_TEXT:
                    draw(match[0])
                elif kind == _CONTROL_CHARACTER:
                    control(match[0])
                elif kind == _OSC_END:
                    sink.handle_osc(match[_OSC_PAYLOAD], match[_OSC_END])
                elif kind == _SIMPLE_ESCAPE:
                    sink.handle_escape(match[_SIMPLE_ESCAPE])
                elif kind == _LOG_LINES:
                    sink.handle_lines(match[0][2:].split("\r\n"))
                elif kind == _OTHER_ESCAPE:
                    self._enter_state("esc")
                    offset = match.end()
                    break
            else:
                return

    def _enter_state(self, state: str) -> None:
        self._state = state
        self._buffer.clear()
        self._buffer_length = 0

    def _buffer_partial_sequence(self, text: str, limit: int) -> bool:
        """Buffer part of an unfinished escape sequence. Return False if it has grown longer than `limit`."""
        self._buffer_length += len(text)
        if self._buffer_length > limit:
            return False
        self._buffer.append(text)
        return True

    def _resume_escape_sequence(self, text: str, offset: int) -> int:
        """Read the rest of an unfinished escape sequence from `text`. Return the offset where reading stopped."""
        while self._state and offset < len(text):
            if self._state in _STRING_INTRODUCERS.values():
                offset = self._consume_string_sequence(text, offset)
                continue
            char = text[offset]
            if char >= "\x80":
                # A non-ASCII character cannot be part of a sequence, so drop the sequence and treat it as text.
                self._state = ""
                return offset
            offset += 1
            if char == "\x1b":
                self._enter_state("esc")
            elif char in "\x18\x1a":
                self._state = ""
            elif char < " ":
                self._sink.handle_control(char)
            elif char != "\x7f":
                self._consume_sequence_char(char)
        return offset

    def _consume_sequence_char(self, char: str) -> None:
        """Process one printable character of an unfinished escape sequence."""
        if self._state in {"csi", "skip"}:
            within = self._buffer_partial_sequence(char, _MAX_SEQUENCE_CHARS)
            if "@" <= char <= "~":
                self._state = ""
                body = "".join(self._buffer)
                if within and _SEQUENCE.fullmatch(body):
                    self._sink.handle_csi(f"\x1b[{body}")
            return
        if self._state == "esc" and char in _STRING_INTRODUCERS:
            self._enter_state(_STRING_INTRODUCERS[char])
        elif self._state == "esc" and char == "[":
            self._enter_state("csi")
        # Characters from space to "/" are intermediates. Any higher one is the final character.
        elif char < "0":
            self._state = "inter"
            self._buffer_partial_sequence(char, _MAX_SEQUENCE_CHARS)
        else:
            self._state = ""
            if self._buffer_partial_sequence(char, _MAX_SEQUENCE_CHARS):
                self._sink.handle_escape("".join(self._buffer))

    def _consume_string_sequence(self, text: str, offset: int) -> int:
        """Read the payload of an OSC, DCS or similar sequence, up to its terminator or the end of the text.

        Return the new offset.
        """
        is_command = self._state == "osc"
        match = _STRING_END.search(text, offset)
        stop = match.start() if match else len(text)
        is_copy = "".join([*self._buffer[:3], text[offset : offset + 3]]).startswith("52;")
        limit = COPY_LIMIT if is_copy else _MAX_STRING_CHARS
        fits = False
        if is_command:  # the payload of any other string is discarded
            fits = self._buffer_partial_sequence(text[offset:stop], limit)
        if not match:
            return stop
        end = match[0]
        if end == "\x07" and not is_command:
            return match.end()  # BEL terminates only OSC strings
        if fits and end in "\x07\x1b":
            self._sink.handle_osc("".join(self._buffer), end)
        # An ESC begins the terminator `ESC \`, or a new sequence.
        self._enter_state("esc" if end == "\x1b" else "")
        return match.end()
