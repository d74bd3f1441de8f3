"""Frames that hold only the changes must leave a terminal exactly as Textual's own full repaint would."""

import importlib.util
import random

import pytest
from hypothesis import given, settings, strategies as st
from rich.color import ColorSystem
from rich.console import Console
from rich.segment import Segment
from rich.style import Style
from textual._compositor import ChopsUpdate, LayoutUpdate
from textual.color import Color
from textual.geometry import Region
from textual.strip import Strip

from sot_tui.screens.glyphs import AsciiFilter
from sot_tui.screens.output.frame_encoder import FrameEncoder, has_background_colour_erase
from sot_tui.screens.terminals.cells import UnderlineStyleFilter
from sot_tui.wake.terminal import TerminalEmulator
from tests.support.oracles import RESET_SEQUENCE, Tmux

WIDTH = 48
HEIGHT = 10
CONSOLE = Console(color_system="truecolor", force_terminal=True)
START = "\x1b[?1049h\x1b[?7l"
"""The modes that Textual sets: the alternate screen, and no wrapping."""
WORDS = ["a", "error", "build ok", " ", " " * 14, "──", "●", "日本語", "字", "x" * 12]
UNCERTAIN_WORDS = ["e\u0301", "\u0301", "🙂"]
STYLES = [
    None,
    Style(color="#c0c0c0", bgcolor="#101018"),
    Style(color="#ff8000", bgcolor="#101018"),
    Style(color="color(200)", bgcolor="color(17)", bold=True),
    Style(color="bright_red", bgcolor="bright_blue", dim=True, italic=True),
    Style(color="green", reverse=True),
    Style(bgcolor="red", strike=True),
    Style(underline=True),
    Style(underline=True, meta={"underline": "3;ff0000"}),
    Style(underline=True, color="blue", meta={"underline": "4;default"}),
    Style(link="https://example.org/a"),
    Style(link="https://example.org/b", color="blue"),
]


class TwoPanes:
    """A screen with two panes side by side, which scroll and change at random."""

    def __init__(self, rng, *, ascii_only=False, words=WORDS + UNCERTAIN_WORDS):
        self.rng = rng
        self.words = words
        self.filters = [AsciiFilter(all_characters=True)] * ascii_only
        self.filters.append(UnderlineStyleFilter(lambda: CONSOLE, colours=True))
        self.edges = [0, rng.choice([1, 6, 15, 30]), WIDTH]
        self.panes = [[self.make_line(pane) for _ in range(HEIGHT)] for pane in (0, 1)]

    def make_line(self, pane):
        rng = self.rng
        words = self.words if rng.random() < 0.2 else WORDS
        segments = [Segment(rng.choice(WORDS), rng.choice(STYLES))]
        segments += [Segment(rng.choice(words), rng.choice(STYLES)) for _ in range(rng.randrange(6))]
        for line_filter in self.filters:
            segments = line_filter.apply(segments, Color(0, 0, 0))
        return Strip(segments).adjust_cell_length(self.edges[pane + 1] - self.edges[pane], rng.choice(STYLES[:3]))

    def full_update(self):
        return LayoutUpdate([list(line) for line in zip(*self.panes, strict=True)], Region(0, 0, WIDTH, HEIGHT))

    def change(self):
        """Change something, and return the update that Textual would make for it."""
        rng = self.rng
        pane = rng.randrange(2)
        kind = rng.choice(["up", "up", "down", "line", "word", "divider"])
        lines = self.panes[pane]
        top = rng.randrange(3)
        bottom = HEIGHT - rng.randrange(3)
        new = [self.make_line(pane) for _ in range(rng.randint(1, 3))]
        y = rng.randrange(top, bottom)
        if kind == "up":
            lines[top:bottom] = lines[top + len(new) : bottom] + new
        elif kind == "down":
            lines[top:bottom] = new + lines[top : bottom - len(new)]
        elif kind == "line":
            lines[y] = new[0]
        elif kind == "word":
            start, end = sorted(rng.randint(0, new[0].cell_length) for _ in range(2))
            lines[y] = Strip.join([lines[y].crop(0, start), new[0].crop(start, end), lines[y].crop(end)])
        else:
            cut = self.edges[1] = rng.randint(1, WIDTH - 1)
            whole = [Strip.join(line) for line in zip(*self.panes, strict=True)]
            self.panes = [[line.crop(0, cut) for line in whole], [line.crop(cut, WIDTH) for line in whole]]
        if kind == "divider" or rng.random() < 0.2:
            return self.full_update()
        chops = [dict(zip(self.edges, line, strict=False)) for line in zip(*self.panes, strict=True)]
        spans = [(y, *self.edges[pane : pane + 2]) for y in range(top, bottom)]
        return ChopsUpdate(chops, spans, [self.edges[1:]] * HEIGHT)


def play(panes, encoder):
    """Yield each encoded frame, with Textual's full repaint of the same screen."""
    update = panes.full_update()
    for _ in range(12):
        x = panes.rng.randrange(WIDTH)
        y = panes.rng.randrange(HEIGHT)
        frame = encoder.encode_frame(update, (x, y), ColorSystem.TRUECOLOR)
        yield frame.encode(), f"{START}{panes.full_update().render_segments(CONSOLE)}\x1b[{y + 1};{x + 1}H".encode()
        if panes.rng.random() < 0.1:  # an editor had the terminal
            yield b"\x1b[1;45m\x1b[2J\x1b[3;3Hanother program", None
            encoder.forget_screen_contents()
        update = panes.change()


def visible(cell):
    """Drop what a space cannot show. An erased cell has only a background colour."""
    if cell.data == " " and not (cell.underline or cell.reverse or cell.strike or cell.link):
        return " ", cell.bg
    return cell


def read_emulator(terminal):
    screen = terminal.snapshot(now=9.0)
    return [list(map(visible, row)) for row in screen.rows], (screen.cursor_x, screen.cursor_y)


def start_emulator(output):
    terminal = TerminalEmulator(WIDTH, HEIGHT)
    terminal.feed(output, now=0.0)
    return terminal


@settings(max_examples=30, deadline=None)
@given(seed=st.integers(0, 2**32), ascii_only=st.booleans(), erases=st.booleans())
def test_frames_match_a_full_repaint_on_a_terminal_without_side_margins(seed, ascii_only, erases):
    terminal = start_emulator(START.encode())
    panes = TwoPanes(random.Random(seed), ascii_only=ascii_only)
    for frame, repaint in play(panes, FrameEncoder(erases_in_colour=erases)):
        terminal.feed(frame, now=0.0)
        assert b"\x1b[?69h" not in frame
        assert erases or not (b"\x1b[K" in frame or b"X" in frame)
        if repaint:
            assert read_emulator(terminal) == read_emulator(start_emulator(repaint))


@pytest.mark.skipif(not importlib.util.find_spec("pyghostty"), reason="needs Ghostty's terminal: the group `peers`")
@settings(max_examples=40, deadline=None)
@given(seed=st.integers(0, 2**32))
def test_frames_match_a_full_repaint_when_ghostty_scrolls_between_side_margins(seed):
    import pyghostty

    def read(terminal):
        lines = [line.rstrip(" ") for line in terminal.text().rstrip(" \n").split("\n")]
        return lines, terminal.cursor, [terminal.style(x, y) for y in range(HEIGHT) for x in range(WIDTH)]

    encoder = FrameEncoder(erases_in_colour=False)  # so that even the styles of spaces can be compared
    encoder.has_side_margins = True
    with pyghostty.Terminal(WIDTH, HEIGHT) as terminal, pyghostty.Terminal(WIDTH, HEIGHT) as reference:
        terminal.feed(START.encode())
        for frame, repaint in play(TwoPanes(random.Random(seed)), encoder):
            terminal.feed(frame)
            last_repaint = repaint
        if last_repaint:
            reference.feed(last_repaint)
            assert read(terminal) == read(reference)


@pytest.mark.needs("tmux")
def test_frames_match_a_full_repaint_in_tmux(tmp_path):
    """Also with characters whose width tmux and Rich disagree about."""

    def read(capture):
        rows = [list(map(visible, row)) for row in capture.rows]
        for row in rows:
            while row and len(row[-1]) == 2:  # tmux does not report erased cells at the end of a line
                row.pop()
        return rows, capture.cursor

    words = [*WORDS, *UNCERTAIN_WORDS, "का"]
    with Tmux(tmp_path, WIDTH, HEIGHT, panes=2) as tmux:
        for seed in range(8):
            tmux.write(0, RESET_SEQUENCE + START.encode())
            for frame, repaint in play(TwoPanes(random.Random(seed), words=words), FrameEncoder()):
                tmux.write(0, frame)
                if repaint:
                    tmux.write(1, RESET_SEQUENCE + repaint)
                    assert read(tmux.capture(0)) == read(tmux.capture(1)), seed


def log_screen(first, names):
    """Return a list of names beside a log that starts at line `first`."""
    lines = [
        [Strip([Segment(name.ljust(18))]), Strip([Segment(f"{number} {chr(97 + number) * 24}".ljust(30))])]
        for number, name in enumerate(names, first)
    ]
    return LayoutUpdate(lines, Region(0, 0, WIDTH, HEIGHT))


def encode(encoder, update):
    return encoder.encode_frame(update, (0, 0), ColorSystem.TRUECOLOR)


@pytest.mark.parametrize(("margins", "names"), [(True, list("ABCDEFGHIJ")), (False, ["shop"] + [""] * 9)])
@pytest.mark.parametrize(("first", "new_letter"), [(3, "m"), (1, "b")])
def test_scrolling_log_sends_only_the_new_line(margins, names, first, new_letter):
    encoder = FrameEncoder()
    encoder.has_side_margins = margins
    encode(encoder, log_screen(2, names))
    frame = encode(encoder, log_screen(first, names))
    assert [letter for letter in "abcdefghijklmn" if letter * 24 in frame] == [new_letter]
    assert ("\x1b[?69h\x1b[19;48s" in frame) is margins


def test_side_margins_are_not_used_if_a_wide_character_crosses_the_edge_of_the_log():
    encoder = FrameEncoder()
    names = list("ABCDEFGHIJ")
    encoder.has_side_margins = True
    before = log_screen(2, names)
    before.strips[4] = [Strip([Segment("x" * 17 + "字" + "x" * 29)])]
    encode(encoder, before)
    frame = encode(encoder, log_screen(3, names))
    assert "\x1b[1M" in frame
    assert "\x1b[?69h" not in frame


def test_frame_sends_nothing_extra_if_one_cell_or_none_changed():
    encoder = FrameEncoder()
    names = ["shop 4m"] * HEIGHT
    encode(encoder, log_screen(0, names))
    assert encode(encoder, log_screen(0, names)) == ""
    assert encode(encoder, log_screen(0, ["shop 4m", "shop 5m", *names[2:]])) == "\x1b[2;6H5\x1b[1;1H"


@pytest.mark.parametrize(
    ("environ", "erases"),
    [
        ({"TERM": "xterm-256color"}, True),
        ({"TERM": "screen-256color", "TMUX": "/tmp/tmux"}, True),
        ({"TERM": "screen.xterm-256color"}, False),
        ({"TERM": "xterm", "STY": "1.pts-0"}, False),
    ],
)
def test_spaces_replace_erase_sequences_if_the_terminal_may_be_gnu_screen(environ, erases):
    assert has_background_colour_erase(environ) is erases
