"""Describes how each agent draws its input box and handles pasted text, so that `wake/input_box.py` can type in it."""

import re

from sot_tui.agents import catalog, claude, codex, copilot, gemini, opencode, pi
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import AgentDefinition, Pairs

BORDERED = "bordered"
OPEN = "open"
BARRED = "barred"
"""The box is between two horizontal borders, has only a prompt symbol, or is next to a vertical bar."""
ANY_SHAPE = "any"
"""The box is bordered, framed or open, whichever the screen shows."""

ANY_MARGIN = "(?: *[│┃║])? *"
"""The margin of a box whose definition names none. It fits every line, and covers the side of a frame."""

ESC = "esc"
ERROR = "error"
"""The ways a turn can end early."""


class InputBoxStyle(Record):
    """The regexes and rules for recognising one agent's input box and typing into it. `(?!)` never matches."""

    shape: str
    mark: str = ""
    """Matches the prefix of the first line."""
    strict: bool = False
    """A bordered box counts only between plain rules, and while its first line is visible."""
    margin: str = " *"
    """Matches the prefix of the other lines."""
    may_be_tall: bool = False
    """The box may have more rows than its text needs."""
    shell_mark: str = "(?!)"
    """Matches the first line in shell mode."""
    hint: str = "(?!)"
    """Matches the placeholder of an empty box. Dim text always counts as a placeholder."""
    hint_color: str = "(?!)"
    """Fully matches a colour, such as `808080`, that placeholders have and the user's text never has."""
    decoration: str = "(?!)"
    """Fully matches a character that the agent scatters around the placeholder of an empty box."""
    collapsed: str = "(?!)"
    """Matches the placeholder for a long paste, with its spaces removed."""
    lines_beyond_breaks: tuple[int, ...] = (1,)
    """By how much the number of lines in that placeholder may exceed the number of line breaks in the paste."""
    busy: str = "(?!)"
    """Matches the top border, or text below the box, while the agent is working or starting."""
    busy_above: str = "(?!)"
    """Like `busy`, for the lines just above the box. It must be stricter, since those may be part of an answer."""
    modes: Pairs = ()
    """Reasons not to type, each with a pattern to search for in the placeholder or below the box's text."""
    other_screens: Pairs = ()
    """Reasons not to type, each with a pattern to search for on a screen that has no input box."""
    before_bang: str | None = ""
    """The prefix that stops a leading `!` from running a shell command; None if there is none."""
    before_slash: str = ""
    """The prefix that stops a leading path from being taken for a command."""
    pasted_image: str = ""
    """Matches what an image's path turns into when it is pasted alone, without spaces. Empty if it stays a path."""
    needs_space: str = ""
    """Matches text that needs a trailing space, because Enter would otherwise autocomplete the last word or treat a
    final backslash as a newline. An agent that trims the space always gets one.
    """
    piece: str = "(?s).+"
    """Matches the longest chunk that can be pasted without the agent turning it into an attachment."""
    menu_for: str = "(?!)"
    """Fully matches a command for which Enter selects from a menu."""
    menu_entry: str = "(?!)"
    """Matches an entry of that menu. Group 1 is its name."""
    aliases: Pairs = ()
    """Commands that the menu lists under another name."""
    stops: Pairs = ()
    """Patterns that detect ESC and ERROR in the non-empty lines above the box."""

    @property
    def may_repeat_mark(self) -> bool:
        """Whether every line may begin with the mark, since the definition does not say how they begin."""
        return self.margin == ANY_MARGIN

    @property
    def has_hint(self) -> bool:
        return self.hint != "(?!)" or self.hint_color != "(?!)"


SHELL_MODE = "its input box is in shell mode"
_VIM = "its input box is in vim's normal mode"
CODEX_LIST = "Codex shows its list of tasks. Open one there, or end it and run it again"
_NUMBERED_IMAGE = r"\[Image#\d+\]"
_CODEX_STAR = "[⠁⠂⠄⠈⠐⠠⡀⢀]"
"""With an Astra model, these twinkle in the empty box for the first 15 seconds of a conversation."""
_VIM_MODES = (_VIM, r"-- (?:NORMAL|VISUAL|REPLACE)\b")


def _build_regex_for_last_matching_line(entry: str, later: str) -> str:
    """Return a regex that finds a screen line starting with the pattern `entry`.

    The regex does not match if any line further down starts with the pattern `later`.
    """
    return rf"(?m)^(?:{entry}).*(?:\n(?!{later}).*)*\Z"


STYLES = {
    claude.TABLE.key: InputBoxStyle(
        BORDERED,
        mark="❯\u00a0",
        shell_mark="!\u00a0",
        hint=r'Try "',
        hint_color=r"(..)\1\1|brightblack",
        collapsed=r"\[(?:Pastedtext|\.\.\.Truncatedtext|Image)#\d+[^\]]*\]",
        lines_beyond_breaks=(0,),
        busy=r"esc to interrupt",
        # Vim's normal mode is not shown, but pasting and Enter work there too.
        modes=(_VIM_MODES, ("it shows a sub-agent", r"(?m)^Message @\S|^[ ❯]+◯ main")),
        before_bang=" ",
        pasted_image=_NUMBERED_IMAGE,
        piece=r"[^\n]{1,350}\n?|\n",
        stops=(
            (ESC, _build_regex_for_last_matching_line(r".{0,6}Interrupted ·", "[●❯]")),
            (ERROR, _build_regex_for_last_matching_line(r".{0,6}API Error", "[●❯]")),
        ),
    ),
    codex.TABLE.key: InputBoxStyle(
        OPEN,
        mark=f"[›»](?: |{_CODEX_STAR}|$)",
        decoration=_CODEX_STAR,
        margin="  |$",
        shell_mark="!(?: |$)",
        collapsed=r"\[(?:PastedContent\d+chars|Image#\d+)\](?:#\d+)?",
        busy_above=r"\ds • esc to interrupt\)",
        modes=((_VIM, r"\b(?:NORMAL|REPLACE)\b|Vim: (?:Normal|Replace)"),),
        other_screens=((CODEX_LIST, r"\A\s*(?:Command Center  by |Agent command center  )"),),
        before_bang=" ",
        before_slash=" ",
        pasted_image=_NUMBERED_IMAGE,
        stops=(
            (ESC, _build_regex_for_last_matching_line("■ Conversation interrupted", "[•›■]")),
            (ERROR, _build_regex_for_last_matching_line("■ ", "[•›]")),
        ),
    ),
    gemini.TABLE.key: InputBoxStyle(
        BORDERED,
        mark=r" [>*](?: |$)",
        shell_mark=r" !(?: |$)",
        hint=r"Type your message or @|Press '(?:Esc|i)' for",
        collapsed=r"\[PastedText:\d+(?:lines|chars)(?:#\d+)?\]",
        busy_above=r"\(esc to\s+cancel,\s+\d",
        modes=((_VIM, r"\[NORMAL\]|Press 'i' for"),),
        menu_for="/.+",
        menu_entry=r" {1,3}([a-z][\w:.-]*)(?:  |$| \[)",
        stops=(
            (ESC, _build_regex_for_last_matching_line("ℹ Request cancelled", "✦| [>*] ")),
            (ERROR, _build_regex_for_last_matching_line("✕ |ℹ This request failed", "✦| [>*] ")),
        ),
    ),
    copilot.TABLE.key: InputBoxStyle(
        BORDERED,
        mark="[┃❯](?: |$)",
        margin="┃? *",
        shell_mark="!(?: |$)",
        collapsed=r"\[(?:Paste#\d+|Savedpastedcontent)[^\]]*\]",
        busy=r"(?m)^ (?:-- \w+ -- · )?[●◉◎○∙] \w",
        modes=(_VIM_MODES, (SHELL_MODE, r"(?m)^Execute shell command|(?:^ |· )Shell\b")),
        before_bang=None,
        stops=(
            (ESC, _build_regex_for_last_matching_line(" ● Operation (?:cancelled|aborted)", " +[●❯] ")),
            (ERROR, _build_regex_for_last_matching_line(" ✗ ", " +[●❯] ")),
        ),
    ),
    opencode.TABLE.key: InputBoxStyle(
        BARRED,
        may_be_tall=True,
        hint=r"Ask anything(?:…|\.\.\.)",
        collapsed=r"\[(?:Pasted~\d+lines|Image\d+|PDF\d+)\]",
        busy=r"[⬝■]{4}|\besc (?:again to )?interrupt",
        modes=((SHELL_MODE, r"(?m)^ *┃ +Shell *$"),),
        needs_space=r"@\S*\Z",
        menu_for=r"/\S+",
        menu_entry=r" *┃ /(\S+).*┃",
        aliases=(("clear", "new"), ("quit", "exit"), ("summarize", "compact")),
        stops=(
            (ESC, r"·\s+interrupted\Z"),
            (ERROR, _build_regex_for_last_matching_line(" +Error: ", " *┃| +Error: ")),
            (ERROR, r"┃\n +▣ .*(?:\n(?! *┃).*)?\Z"),  # 1.x draws errors next to a bar, in place of the answer
            (ESC, r"▣ (?![^▣]*·\s+\d+(?:\.\d+)?(?:ms|s|m|h)\b)[^▣┃]*\Z"),  # and no duration after a refusal
        ),
    ),
    pi.TABLE.key: InputBoxStyle(
        BORDERED,
        collapsed=r"\[paste#\d+[^\]]*\]",
        busy=r"─ [\u2801-\u28ff] \w",
        before_bang=None,
        stops=((ESC, r"(?m)^ Operation aborted\Z"),),
    ),
}

_FROM_FILE = InputBoxStyle(
    ANY_SHAPE,
    margin=ANY_MARGIN,
    may_be_tall=True,
    lines_beyond_breaks=(0, 1),
    collapsed=r"(?i)\[paste[^\]]*\](?:#\d+)?",
    modes=(_VIM_MODES,),
    before_bang=None,
    needs_space=r"(?:@\S*|\\)\Z",
)
"""What a definition's `[input]` need not say, because most agents agree on it."""

OTHER_SCREENS = frozenset(reason for style in STYLES.values() for reason, _ in style.other_screens)
"""The reasons not to type that last until the user leaves that screen."""


def get_input_box_style(definition: AgentDefinition, program: str = "") -> InputBoxStyle | None:
    """Return an agent's input box style. One that has none gets that of the built-in `program` that it runs, if any."""
    style = STYLES.get(definition.key)
    if definition.input:
        style = style or _FROM_FILE
        patterns = dict(definition.input)
        return style.replace(
            mark=_allow_line_to_end(patterns["mark"]),
            margin=_allow_line_to_end(patterns["margin"]) if "margin" in patterns else style.margin,
            hint=patterns.get("hint", style.hint),
            hint_color=patterns.get("hint_color", style.hint_color),
        )
    running = catalog.find_agent_by_program(program)
    return style or (STYLES.get(running.key) if running else None)


def _allow_line_to_end(prefix: str) -> str:
    """Make the spaces at the end of a pattern optional on an empty line, since a screen's lines end in no space."""
    return re.sub(r"(?<!\\)(?:\\? |\\s)+$", r"(?:\g<0>|$)", prefix)
