"""The route that delivers prompts by typing. It takes the typist's turn for each `TypingAttempt`."""

from collections.abc import Awaitable, Callable
lazy import asyncio

from sot_tui.agents import input_boxes
from sot_tui.agents.input_boxes import InputBoxStyle
from sot_tui.agents.prompts.attachments import ExpandedPrompt
from sot_tui.agents.prompts.syntax import escape_quoted_paths
from sot_tui.agents.report import WORKING, StatusReport
from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.base.records import Record
from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness, PromptRoute
from sot_tui.engine.prompts.typing_attempt import START_SECS, TypingAborted, TypingAttempt
from sot_tui.engine.prompts.typing_obstacles import (
    NOT_RUNNING,
    UNKNOWN_BOX,
    USER_TYPES,
    find_reason_not_to_type,
    holds_leftover,
)
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.wake import input_box, pastes
from sot_tui.wake.intake import NOT_READING, NOT_SHOWN
from sot_tui.wake.policy import USER_TYPING_SECS
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
lazy from sot_tui.fleet.queue_file import StoredPrompt

BY_KEYS = "keys"
_ROUTE_STOPS = {"esc": route.ESC, "error": route.ERROR}
"""The route's name for each reason that `input_box.detect_why_turn_stopped` can give."""
_PASSING_OBSTACLES = frozenset({NOT_READING, NOT_SHOWN, USER_TYPES, input_box.STARTING, input_box.WORKING})


class TypingRoute(Record):
    """Delivers prompts by typing them into the agent's terminal."""

    rows: RowManager
    row: str
    agent: str
    report: StatusReport
    """The agent's reported state, from the best available source."""
    plugin: PromptRoute | None = None
    """If present, a more reliable source for the session's state than the screen."""
    stopping: asyncio.Event | None = None
    """Set when the engine is about to stop."""
    prompt: StoredPrompt | None = None
    """The next prompt. What an earlier attempt left of it in the input box is no draft."""
    route_id: str = BY_KEYS

    async def check_readiness(self) -> PromptReadiness:
        """Return whether the agent can accept a prompt, judging by its reported state and its screen."""
        if self.report.state == WORKING:
            return PromptReadiness(busy=True)
        obstacle = await explain_why_prompt_must_wait(self.rows, self.row, self.agent, self.prompt)
        if self.plugin:
            return (await self.plugin.check_readiness()).replace(obstacle=obstacle, needs_typing=False)
        snapshot = await self.rows.screens.read_screen(self.row)
        unknown_screen = None
        stop = ""
        if not isinstance(snapshot, TerminalRequestRefused):
            if obstacle == input_box.NO_BOX:
                unknown_screen = input_box.quote_screen(snapshot.screen)
            stop = input_box.detect_why_turn_stopped(snapshot.screen, self.agent)
        if not stop and self.report.kind == INTERRUPTED:
            stop = "esc"
        return PromptReadiness(
            obstacle=obstacle,
            stop=_ROUTE_STOPS.get(stop, ""),
            needs_user=obstacle in input_boxes.OTHER_SCREENS,
            unknown_screen=unknown_screen,
        )

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:
        """Paste the text into the empty input box, and press Enter."""
        return await type_prompt(self.rows, self.row, self.agent, _choose_text(prompt), self.stopping)

    async def deliver_with_images(self, _prompt_id: str, prompt: ExpandedPrompt) -> DeliveryResult:
        return await type_prompt(self.rows, self.row, self.agent, prompt, self.stopping)


class TypingOrPluginRoute:
    """Types a prompt, unless Enter would not submit it, or the terminal would hold it up until the user returns.

    `check_readiness` makes the choice, so it must be called first.
    """

    def __init__(
        self,
        typing: TypingRoute,
        plugin: PromptRoute,
        is_enter_rebound: Callable[[], Awaitable[bool]],
        *,
        is_starting: bool,
        waits_for_user: bool,
    ) -> None:
        """With `waits_for_user`, a draft or another view is no reason to use the plugin."""
        self._typing = typing
        self._plugin = plugin
        self._chosen: PromptRoute = typing
        self._is_enter_rebound = is_enter_rebound
        self._is_starting = is_starting
        self._waits_for_user = waits_for_user

    @property
    def route_id(self) -> str:
        return self._chosen.route_id

    async def check_readiness(self) -> PromptReadiness:
        reported = await self._plugin.check_readiness()
        if reported.busy or reported.obstacle:
            return reported
        if not await self._is_enter_rebound():
            readiness = await self._typing.check_readiness()
            may_be_drawing = self._is_starting and readiness.obstacle == input_box.NO_BOX
            will_pass = readiness.obstacle in _PASSING_OBSTACLES or may_be_drawing
            if not readiness.obstacle or will_pass or self._waits_for_user:
                return readiness
        self._chosen = self._plugin
        return await self._plugin.check_readiness()

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:
        return await self._chosen.deliver(prompt)


async def explain_why_prompt_must_wait(
    rows: RowManager, row_id: str, agent: str, prompt: StoredPrompt | None = None
) -> str:
    """Return why a prompt cannot be typed now, or "" if the agent's input box is empty and accepts keys.

    The result is also "" if the agent's kind of input box is unknown, as waiting would not help. `type_prompt` then
    fails.
    """
    snapshot = await rows.screens.read_screen(row_id)
    if isinstance(snapshot, TerminalRequestRefused):
        return NOT_RUNNING
    text = pastes.sanitize_prompt(_choose_text(prompt)) if prompt else ""
    typist = rows.screens.get_typist(row_id)
    definition = rows.get_definition(agent)
    if holds_leftover(typist, snapshot, definition, text):
        return snapshot.intake.obstacle
    obstacle = find_reason_not_to_type(snapshot, definition) or typist.explain_wait(snapshot)
    return "" if obstacle == UNKNOWN_BOX else obstacle


async def type_prompt(
    rows: RowManager, row_id: str, agent: str, text: str | ExpandedPrompt, stopping: asyncio.Event | None = None
) -> DeliveryResult:
    """Type and submit a prompt in an agent's terminal. `agent` is its key in the catalog of supported agents.

    If `stopping` is set before the first paste, nothing is typed. The engine is about to exit then, and the next one
    would have to find out how far the typing got.
    """
    try:
        style = await _detect_input_box_style(rows, row_id, agent)
        prompt = ExpandedPrompt((text,)) if isinstance(text, str) else text
        async with rows.screens.get_typist(row_id).turn:
            await TypingAttempt(rows, row_id, agent, style, prompt).run(stopping)
    except pastes.UntypablePrompt as error:
        return DeliveryResult(DeliveryStatus.FAILED, str(error))
    except TypingAborted as stopped:
        return stopped.delivery
    return DeliveryResult(DeliveryStatus.DELIVERED)


def _choose_text(prompt: StoredPrompt) -> str:
    """Return the text to type for a prompt.

    A typed `@path` gives the model that file without a permission request. So unless the prompt may attach files, the
    paths in its quoted lines are escaped.
    """
    return prompt.text if prompt.attach else escape_quoted_paths(prompt.text)


def is_logged_as(prompt: StoredPrompt, logged: str) -> bool:
    """Return whether a prompt from an agent's log is what we typed for `prompt`, apart from white space."""
    return pastes.sanitize_prompt(_choose_text(prompt)).split() == logged.split()


async def finish_typing(
    rows: RowManager, row_id: str, agent: str, prompt: StoredPrompt, age: float
) -> DeliveryResult | None:
    """Complete an attempt to type a prompt that was cut off `age` seconds ago, and that began no turn.

    If the input box is empty, the result is `NOT_NOW`, so the prompt is typed again. If it holds the prompt, Enter is
    pressed. Return None if the input box proves nothing (docs/internals/prompts.md).
    """
    snapshot = await rows.screens.read_screen(row_id)
    text = _choose_text(prompt)
    if isinstance(snapshot, TerminalRequestRefused):
        return None
    if snapshot.lag or snapshot.queued or snapshot.intake.obstacle:  # the screen is not up to date
        return None
    style = input_boxes.get_input_box_style(rows.get_definition(agent), snapshot.signs.program)
    has_user_typed = snapshot.person_s is not None and snapshot.person_s < age + USER_TYPING_SECS
    if style is None or has_user_typed:
        return None
    if text.startswith("/"):  # a slash command can run without a turn, so it may have run already
        return None
    obstacle = find_reason_not_to_type(snapshot, rows.get_definition(agent))
    if not obstacle:
        return DeliveryResult(DeliveryStatus.NOT_NOW)
    has_text_in_box = obstacle == input_box.DRAFT
    if not has_text_in_box or prompt.attach:
        return None
    try:
        async with rows.screens.get_typist(row_id).turn:
            await TypingAttempt(rows, row_id, agent, style, ExpandedPrompt((text,))).submit_earlier_paste(snapshot)
    except pastes.UntypablePrompt, TypingAborted:
        return None
    return DeliveryResult(DeliveryStatus.DELIVERED)


async def _detect_input_box_style(rows: RowManager, row_id: str, agent: str) -> InputBoxStyle:
    """Return which kind of input box the agent draws.

    If the terminal runs a user's script, wait briefly, because the script may be about to start a known agent.
    """
    if style := input_boxes.get_input_box_style(rows.get_definition(agent)):
        return style
    async for snapshot in rows.screens.get_typist(row_id).watch_screen(START_SECS, START_SECS):
        if style := input_boxes.get_input_box_style(rows.get_definition(agent), snapshot.signs.program):
            return style
    raise TypingAborted(DeliveryStatus.FAILED, UNKNOWN_BOX)


def is_at_empty_input_box(snapshot: TerminalSnapshot, agent: AgentDefinition) -> bool:
    """Return whether the screen proves that an agent is idle, with no draft and nobody typing."""
    return not (find_reason_not_to_type(snapshot, agent) or snapshot.queued or snapshot.intake.obstacle)
