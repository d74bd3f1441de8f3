"""Simulated terminals that look like Claude Code's and Codex's. They redraw when resized, and echo what is typed."""

import textwrap
from collections.abc import Iterable, Sequence

from sot_tui.comm.notice_claims import NOTICE
from sot_tui.engine.client import KeyPress
from sot_tui.wake.prompt import WAKE_LINE
from tests.support.screens.fake_viewer import FakeViewer
from tools import demo_review

_BOLD = "1"
_GREY = "38;2;153;153;153"
_GREEN = "38;2;78;186;101"
_ORANGE = "38;2;215;119;87"
_DIFF_STYLES = {"+": "48;2;24;66;36", "-": "48;2;92;34;44", " ": "39"}
_DIFF_CELLS = 56
_START_SIZE = (58, 25)
"""It takes the size of its place as soon as it is shown."""
_CLEAR_SCREEN = "\x1b[H\x1b[2J"


def _paint(text: str, style: str) -> str:
    return f"\x1b[{style}m{text}\x1b[m"


def _format_prompt(text: str) -> list[str]:
    return [f"{_paint('❯', _GREY)} {text}", ""]


def _format_answer(text: str) -> list[str]:
    return [f"● {text}", ""]


def _format_tool_call(tool: str, argument: str, result: str, diff: Sequence[tuple[int, str]] = ()) -> list[str]:
    """`diff` has each line's number, and its text after a sign."""
    lines = [f"{_paint('●', _GREEN)} {_paint(tool, _BOLD)}({argument})", _paint(f"  └ {result}", _GREY)]
    for number, text in diff:
        lines.append("  " + _paint(f"{number:3} {text}".ljust(_DIFF_CELLS - 2), _DIFF_STYLES[text[0]]))
    return [*lines, ""]


def _format_codex_command(command: str, result: str) -> list[str]:
    return [f"{_paint('•', _GREEN)} {_paint('Ran', _BOLD)} {command}", _paint(f"  └ {result}", _GREY), ""]


def _format_spinner(word: str, progress: str) -> list[str]:
    return [f"{_paint(f'✻ {word}…', _ORANGE)} {_paint(f'({progress})', _GREY)}", ""]


_DOCS_OUTPUT = (
    *_format_prompt("Find and fix the broken links."),
    *_format_tool_call("Bash", "make linkcheck", "412 links, 2 broken"),
    *_format_tool_call(
        "Update",
        "index.md",
        "Added 2 lines, removed 2 lines",
        (
            (8, "- See [the guide](guide.html)."),
            (9, "- Read [what is new](news.html)."),
            (8, "+ See [the guide](guide/index.html)."),
            (9, "+ Read [what is new](changelog.html)."),
        ),
    ),
    *_format_tool_call("Bash", "make linkcheck", "412 links, none broken"),
    *_format_answer("Every link works again."),
)
_SHOP_OUTPUT = (
    *_format_prompt("Let coupons expire after 30 days, and test it."),
    *_format_tool_call("Read", "coupons.py", "Read 84 lines"),
    *_format_answer("A coupon knows when it was issued, so I can use that."),
    *_format_tool_call(
        "Update",
        "coupons.py",
        "Added 2 lines",
        (
            (23, " "),
            (24, "      def is_valid(self, today: date) -> bool:"),
            (25, "+         if (today - self.issued).days > 30:"),
            (26, "+             return False"),
            (27, "          return not self.is_used"),
        ),
    ),
    *_format_tool_call("Bash", "make test", "Running…"),
    *_format_spinner("Testing", "4m 0s · ↓ 3.1k tokens"),
)
_BILLING_OUTPUT = (
    *_format_prompt("Split each invoice by tax rate."),
    *_format_tool_call("Read", "invoice.py", "Read 62 lines"),
    *_format_answer("Each line knows its rate, so I can group by that."),
    *_format_tool_call(
        "Update",
        "invoice.py",
        "Added 5 lines, removed 1 line",
        (
            (40, "  def split(order: Order) -> list[Invoice]:"),
            (41, "-     return [Invoice(order.lines)]"),
            (41, "+     by_rate = defaultdict(list)"),
            (42, "+     for line in order.lines:"),
            (43, "+         by_rate[line.tax_rate].append(line)"),
            (44, "+     groups = by_rate.values()"),
            (45, "+     return [Invoice(g) for g in groups]"),
        ),
    ),
    *_format_spinner("Editing", "4m 0s · ↓ 5.4k tokens"),
)
ASKING_OUTPUT = (
    *_format_prompt(demo_review.PROMPT),
    *_format_tool_call(
        "Update",
        demo_review.FILE,
        "Added 1 line, removed 1 line",
        (
            (6, "- shares = [discount * p / total for p in prices]"),
            (6, "+ shares = [discount * p // total for p in prices]"),
        ),
    ),
    *_format_tool_call("Bash", f"sot-tui ask @shop-box '{demo_review.REQUEST[:26]}…'", "3fa9c210"),
    *_format_answer(demo_review.WAITING),
)
REVIEWING_OUTPUT = (
    *textwrap.wrap(f"› {NOTICE}", 78, subsequent_indent="  "),
    "",
    *_format_codex_command("sot-tui poll", demo_review.REQUEST),
    *_format_codex_command(demo_review.DIFF_COMMAND, "+    shares = [discount * p // total for p in prices]"),
    *_format_codex_command(
        f"sot-tui answer 3fa9c210 --text '{demo_review.FINDING[:38]}…'", "sent your words to @shop-wt-rounding-box"
    ),
    f"• {demo_review.REVIEWED}",
)
FINISHED_OUTPUT = (
    *_format_prompt(WAKE_LINE),
    *_format_tool_call("Bash", "sot-tui poll", demo_review.FINDING),
    *_format_tool_call("Update", demo_review.FILE, "Added 1 line", ((7, "+ shares[-1] += discount - sum(shares)"),)),
    *_format_tool_call("Bash", f"sot-tui ask @shop-box '{demo_review.SECOND_REQUEST[:36]}…'", "7b02e4d1"),
    *_format_answer(demo_review.WAITING_AGAIN),
    *_format_prompt(WAKE_LINE),
    *_format_tool_call("Bash", "sot-tui poll", demo_review.APPROVAL),
    *_format_answer(demo_review.RESULT),
)
"""The terminals of the review: Claude Code's after it has asked, Codex's, and Claude Code's at the end."""


class SimulatedTerminal(FakeViewer):
    """Shows the end of an agent's output, with its input box at the bottom."""

    is_used_elsewhere = False
    rule = "─"
    mark = "❯"

    def __init__(self, output: Sequence[str], *, is_working: bool = False) -> None:
        super().__init__(b"", _START_SIZE)
        self._output = output
        self._footer = "  esc to interrupt" if is_working else "  ? for shortcuts"
        self._draft = ""
        self._draw()

    async def send_keys(self, pressed: Iterable[KeyPress]) -> str:
        self._draft += "".join(" " if key.name == "space" else key.name for key in pressed)
        self._draw()
        return ""

    async def resize(self, columns: int, lines: int, who: str = "") -> str:
        self.size = (columns, lines)
        error = await super().resize(columns, lines, who)
        self._draw()
        return error

    def _draw(self) -> None:
        columns, height = self.size
        rule = _paint(self.rule * columns, _GREY)
        prompt = f"{self.mark} {self._draft}"
        box = [rule, prompt, rule, _paint(self._footer, _GREY)]
        room = height - len(box)
        output = self._output[-room:]
        padding = [""] * (room - len(output))
        screen = "\r\n".join([*output, *padding, *box])
        move_cursor = f"\x1b[{room + 2};{len(prompt) + 1}H"
        self.terminal.feed(f"{_CLEAR_SCREEN}{screen}{move_cursor}".encode(), 0.0)
        self.change()


class SimulatedCodexTerminal(SimulatedTerminal):
    rule = " "
    mark = "›"


SIMULATED_OUTPUT = {"docs": _DOCS_OUTPUT, "shop": _SHOP_OUTPUT, "billing": _BILLING_OUTPUT}


def create_terminals() -> dict[str, SimulatedTerminal]:
    """Return the terminals that the pictures look into, by their agents' names."""
    return {name: SimulatedTerminal(output, is_working=name != "docs") for name, output in SIMULATED_OUTPUT.items()}
