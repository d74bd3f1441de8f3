"""How each agent draws its input box, and what it does with pasted text. `wake/input_box.py` reads screens by it."""

from __future__ import annotations

from sot_tui.agents import catalog, claude, codex, copilot, gemini, opencode, pi
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from sot_tui.agents.table import Pairs

BORDERED, OPEN, BARRED = "bordered", "open", "barred"
"""A box lies between two horizontal borders, has only a mark before its first line, or stands beside a vertical bar."""

ESC, ERROR = "esc", "error"
"""How a turn can end early."""


class BoxStyle(NamedTuple):
    """One agent's input box. The patterns are regexes."""

    shape: str
    mark: str = ""
    """Matches what stands before the text on the first line."""
    margin: str = " *"
    """The same for the other lines."""
    shell_mark: str = "(?!)"
    """Matches the first line in shell mode."""
    hint: str = "(?!)"
    """Matches what an empty box shows. Dim text counts as a hint anyway."""
    grey_hints: bool = False
    """Grey text is a hint too, because the user's text is never grey."""
    collapsed: str = "(?!)"
    """Matches the placeholder for a long paste, with its spaces removed."""
    busy: str = "(?!)"
    """Found in the top border or below the box while the agent works or starts."""
    busy_above: str = "(?!)"
    """The same for the last lines above the box. These may be part of an answer, so it has to be stricter."""
    modes: Pairs = ()
    """Reasons not to type, each with a pattern that is found in the box's hint or below its text."""
    before_bang: str | None = ""
    """What keeps a leading `!` from running a shell command. None if nothing does."""
    needs_space: str = ""
    """Found in a text that needs a space behind it, or Enter would complete its last word or take a final backslash
    for a new line. An agent that trims the space again always gets one."""
    piece: str = "(?s).+"
    """Matches as much as one paste may hold without the agent passing it on as an attachment."""
    menu_for: str = "(?!)"
    """Matches the whole of a command for which Enter picks from a menu."""
    menu_entry: str = "(?!)"
    """Matches an entry of that menu. Group 1 is its name."""
    aliases: Pairs = ()
    """Commands that the menu lists under another name."""
    stops: Pairs = ()
    """ESC and ERROR, each with a pattern of the text above the box, without its empty lines."""


_SHELL, _VIM = "its input box is in shell mode", "its input box is in vim's normal mode"
_VIM_MODES = (_VIM, r"-- (?:NORMAL|VISUAL|REPLACE)\b")


def _last(entry: str, later: str) -> str:
    """Return a pattern for a line that starts with `entry`, when no line below it starts with `later`."""
    return rf"(?m)^(?:{entry}).*(?:\n(?!{later}).*)*\Z"


STYLES = {
    claude.TABLE.key: BoxStyle(
        BORDERED,
        mark="❯\u00a0",
        shell_mark="!\u00a0",
        hint=r'Try "',
        grey_hints=True,
        collapsed=r"\[(?:Pastedtext|\.\.\.Truncatedtext|Image)#\d+[^\]]*\]",
        busy=r"esc to interrupt",
        # It does not show vim's normal mode, but there too a paste is inserted as text and Enter sends it.
        modes=(_VIM_MODES, ("it shows a sub-agent", r"(?m)^Message @\S|^[ ❯]+◯ main")),
        before_bang=" ",
        piece=r"[^\n]{1,350}\n?|\n",
        stops=((ESC, _last(r".{0,6}Interrupted ·", "[●❯]")), (ERROR, _last(r".{0,6}API Error", "[●❯]"))),
    ),
    codex.TABLE.key: BoxStyle(
        OPEN,
        mark="[›»](?: |$)",
        margin="  |$",
        shell_mark="!(?: |$)",
        collapsed=r"\[(?:PastedContent\d+chars|Image#\d+)\](?:#\d+)?",
        busy_above=r"\ds • esc to interrupt\)",
        modes=((_VIM, r"\b(?:NORMAL|REPLACE)\b|Vim: (?:Normal|Replace)"),),
        before_bang=" ",
        stops=((ESC, _last("■ Conversation interrupted", "[•›■]")), (ERROR, _last("■ ", "[•›]"))),
    ),
    gemini.TABLE.key: BoxStyle(
        BORDERED,
        mark=r" [>*](?: |$)",
        shell_mark=r" !(?: |$)",
        hint=r"Type your message|Press '(?:Esc|i)' for",
        collapsed=r"\[PastedText:\d+(?:lines|chars)(?:#\d+)?\]",
        busy_above=r"\(esc to\s+cancel,\s+\d",
        modes=((_VIM, r"\[NORMAL\]|Press 'i' for"),),
        menu_for="/.+",
        menu_entry=r" {1,3}([a-z][\w:.-]*)(?:  |$| \[)",
        stops=((ESC, _last("ℹ Request cancelled", "✦| [>*] ")), (ERROR, _last("✕ |ℹ This request failed", "✦| [>*] "))),
    ),
    copilot.TABLE.key: BoxStyle(
        BORDERED,
        mark="[┃❯](?: |$)",
        margin="┃? *",
        shell_mark="!(?: |$)",
        collapsed=r"\[(?:Paste#\d+|Savedpastedcontent)[^\]]*\]",
        busy=r"(?m)^ (?:-- \w+ -- · )?[●◉◎○∙] \w",
        modes=(_VIM_MODES, (_SHELL, r"(?m)^Execute shell command|(?:^ |· )Shell\b")),
        before_bang=None,
        stops=((ESC, _last(" ● Operation (?:cancelled|aborted)", " +[●❯] ")), (ERROR, _last(" ✗ ", " +[●❯] "))),
    ),
    opencode.TABLE.key: BoxStyle(
        BARRED,
        hint=r"Ask anything(?:…|\.\.\.)",
        collapsed=r"\[(?:Pasted~\d+lines|Image\d+|PDF\d+)\]",
        busy=r"[⬝■]{4}|\besc (?:again to )?interrupt",
        modes=((_SHELL, r"(?m)^ *┃ +Shell *$"),),
        needs_space=r"@\S*\Z",
        menu_for=r"/\S+",
        menu_entry=r" *┃ /(\S+).*┃",
        aliases=(("clear", "new"), ("quit", "exit"), ("summarize", "compact")),
        stops=(
            (ESC, r"·\s+interrupted\Z"),
            (ERROR, _last(" +Error: ", " *┃| +Error: ")),
            (ERROR, r"┃\n +▣ .*(?:\n(?! *┃).*)?\Z"),  # 1.x draws an error beside a bar, where the answer would be
            (ESC, r"▣ (?![^▣]*·\s+\d+(?:\.\d+)?(?:ms|s|m|h)\b)[^▣┃]*\Z"),  # and no duration after a refusal
        ),
    ),
    pi.TABLE.key: BoxStyle(
        BORDERED,
        collapsed=r"\[paste#\d+[^\]]*\]",
        busy=r"─ [\u2801-\u28ff] \w",
        before_bang=None,
        stops=((ESC, r"(?m)^ Operation aborted\Z"),),
    ),
}


def style_of(agent: str, program: str = "") -> BoxStyle | None:
    """Return an agent's style. One that the user has described gets the style of the program that it runs, if any."""
    running = catalog.running(program)
    return STYLES.get(agent) or (STYLES.get(running.key) if running else None)
