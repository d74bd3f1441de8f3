"""What a real terminal is sent: colours or none, ASCII or not, mouse or not, a title, a copied handle."""

import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from sot_tui.screens import themes
from tests.support.e2e.terminal import Terminal
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.e2e

FLEET: dict[str, dict[str, object]] = {
    "asks": {"state": "blocked", "dialog": "Allow Bash?", "summary": "Allow Bash?"},
    "ready": {"state": "done", "done": True, "summary": "built café 漢"},
    "busy": {"state": "working", "summary": "n"},
}
_COLOUR = re.compile(r"(?:^|;)(?:3[0-8]|4[0-8]|9\d|10\d)(?:;|$)")
"""A parameter that sets a colour; 39 and 49 give the terminal's own back."""


@pytest.fixture
def terminal_with(comm_home: Path) -> Iterator[Callable[..., Terminal]]:
    """Return what opens the dashboard with an environment, and waits until the fleet is shown."""
    opened: list[Terminal] = []

    def start(env: str = "", settings: str = "", first: str = "") -> Terminal:
        put_entries(comm_home, **FLEET)
        if settings:
            folder = comm_home.parent / "config" / "sot"
            folder.mkdir(exist_ok=True)
            (folder / "tui.toml").write_text(settings)
        terminal = Terminal(comm_home.parent, 110, name=f"tmux{len(opened)}", env=env, fork=True)
        opened.append(terminal)
        terminal.wait_for_text(first)
        terminal.wait_until_joined()
        return terminal

    yield start
    for terminal in opened:
        terminal.close()


def tour(terminal: Terminal, *keys: str) -> Iterator[None]:
    """Pause in the nav and in the screen that each key opens. A key right behind an Escape would be read as Alt."""
    words = {"?": "Keys in", "l": "address book", "c": "Send", "e": "started, watching", "C-p": "Find an action"}
    yield
    for key in keys:
        terminal.press(key)
        terminal.wait_for_text(words[key])
        yield
        terminal.press("Escape")
        terminal.until(lambda key=key: not terminal.has_text(words[key]), "the nav")  # type: ignore[misc]


def test_no_color_mode_sends_no_colour_and_keeps_everything_distinguishable(
    terminal_with: Callable[..., Terminal], monkeypatch: pytest.MonkeyPatch
) -> None:
    """no-color.org; shapes, words, bold and reverse say the same."""
    monkeypatch.setenv("NO_COLOR", "1")
    terminal = terminal_with()
    for _ in tour(terminal, "?", "l", "c", "C-p"):
        assert [parameter for parameter in terminal.sgr_parameters() if _COLOUR.search(parameter)] == []
    terminal.wait_for_text("◆ asks")
    assert any("7" in parameter.split(";") for parameter in terminal.sgr_parameters()), "the selected line is reversed"


def test_terminal_with_sixteen_colours_is_sent_only_those(terminal_with: Callable[..., Terminal]) -> None:
    terminal = terminal_with("-u COLORTERM TERM=xterm-16color")
    parameters = ";".join(terminal.sgr_parameters())
    assert "38;" not in parameters
    assert "48;" not in parameters
    assert re.search(r"(?:^|;)3[1-6](?:;|$)", parameters)


@pytest.mark.stress
def test_colour_choice_of_the_user_is_respected(terminal_with: Callable[..., Terminal]) -> None:
    terminal = terminal_with("-u COLORTERM TERM=xterm-16color", 'theme = "sot-mono"\n')
    assert [parameter for parameter in terminal.sgr_parameters() if _COLOUR.search(parameter)] == []


def test_dashboard_opens_in_the_right_theme_whether_it_is_set_chosen_or_unknown(terminal_with, monkeypatch):
    """A theme that was not one of our own ended the dashboard at every start."""

    def has_ground(colour):
        terminal.until(
            lambda: any(f"48;2;{colour}" in one for one in terminal.sgr_parameters()), f"the ground {colour}"
        )

    def close():
        terminal.press("q")
        terminal.wait_for_text("ended with 0")

    monkeypatch.setenv("COLORTERM", "truecolor")
    dracula = "40;42;54"
    flexoki = "16;15;15"
    terminal = terminal_with(settings='theme = "dracula"\n')
    has_ground(dracula)
    terminal.press("T", "Down")
    has_ground(flexoki)
    terminal.press("Enter")
    close()
    terminal = terminal_with()
    has_ground(flexoki)
    close()
    terminal = terminal_with(settings='theme = "draclua"\n', first="There is no theme 'draclua'")
    terminal.press("T")
    terminal.wait_for_text(f"▌ {themes.DEFAULT}")


def test_symbols_are_ascii_only_if_the_locale_is_not_utf8(terminal_with: Callable[..., Terminal]) -> None:
    terminal = terminal_with("LC_ALL=C")
    for _ in tour(terminal, "?", "l", "e", "C-p"):
        assert terminal.text().isascii(), terminal.text()
    terminal.until(lambda: terminal.has_text("! asks"), "its own shape")
    terminal.wait_for_text("built caf? ??")


def test_ascii_mode_leaves_outside_text_unchanged(terminal_with: Callable[..., Terminal]) -> None:
    terminal = terminal_with(settings="ascii = true\n")
    terminal.until(lambda: terminal.has_text("! asks"), "its own shape")
    terminal.wait_for_text("built café 漢")
    assert not set("◆✓●─▌·") & set(terminal.text())


def test_symbols_are_drawn_in_any_locale_if_the_user_wants_them(
    terminal_with: Callable[..., Terminal],
) -> None:
    terminal = terminal_with("LC_ALL=C", "ascii = false\n")
    terminal.wait_for_text("◆ asks")


def test_title_follows_the_counts_and_is_restored_at_exit(
    comm_home: Path, terminal_with: Callable[..., Terminal]
) -> None:
    """With nothing asked, the colours are the theme's and the window title carries the counts."""
    terminal = terminal_with()
    assert any(parameter.startswith("38") or ";38" in parameter for parameter in terminal.sgr_parameters())
    terminal.until(lambda: terminal.tmux_variable("pane_title") == "sot box: 2 need you, 1 working", "the counts")
    put_entries(comm_home, asks=None)
    terminal.until(lambda: terminal.tmux_variable("pane_title") == "sot box: 1 needs you, 1 working", "the new counts")
    terminal.press("q")
    terminal.until(lambda: terminal.has_text("ended with 0"), "the end")
    terminal.until(lambda: "sot box" not in terminal.tmux_variable("pane_title"), "the old title")
    assert terminal.tmux_variable("pane_title")


@pytest.mark.parametrize("option", ["on", pytest.param("external", marks=pytest.mark.stress), "off"])
def test_copy_arrives_in_one_tmux_buffer(terminal_with: Callable[..., Terminal], option: str) -> None:
    """With the mouse switched off, which then stays the terminal's: the keys do everything."""
    terminal = terminal_with(settings="mouse = false\n")
    assert terminal.tmux_variable("mouse_any_flag") == "0"
    terminal.tmux("set-option", "-g", "set-clipboard", option)
    terminal.press("/")
    terminal.press("-l", "busy")
    terminal.press("Enter", "y")
    terminal.until(lambda: terminal.has_text("Copied busy to tmux's buffer"), "the answer")
    terminal.until(lambda: terminal.tmux("list-buffers").strip(), "the terminal took it")
    assert terminal.tmux("list-buffers", "-F", "#{buffer_sample}") == "busy\n"
    assert terminal.has_text("buffer only") == (option == "off")
