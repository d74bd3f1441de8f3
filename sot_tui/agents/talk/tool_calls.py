"""Checks the values that a model has given a tool, and turns them into the arguments of the tool's verb. No I/O."""

from collections.abc import Mapping

from sot_tui.agents.talk.tools import TOOLS, Parameter
from sot_tui.base.errors import UsageError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line

_NAME_CHARS = 40


class ToolCall(Record):
    verb: str
    options: tuple[str, ...] = ()
    """Each as `--name=value`."""
    operands: Mapping[str, str] = {}
    """By the names of their parameters, in the verb's order."""

    @property
    def is_message(self) -> bool:
        return self.verb in {"send", "ask", "answer"}

    @property
    def whole_text(self) -> str:
        """All that the recipient of a message would read."""
        choices = (option.partition("=")[2] for option in self.options)
        return "\n".join((self.operands.get("text", ""), *choices))

    @property
    def standard_input(self) -> str:
        return self.operands.get("tasks", "")

    @property
    def arguments(self) -> list[str]:
        """The verb and what follows it. No text can be taken for an option."""
        if self.standard_input:
            return [self.verb, *self.options, "-"]
        return [self.verb, *self.options, *(["--", *self.operands.values()] if self.operands else [])]


def parse_tool_call(name: str, values: object) -> ToolCall:
    """Raises UsageError with a sentence for the model."""
    tool = TOOLS.get(name)
    if tool is None:
        raise UsageError(f"there is no tool {sanitize_line(name, _NAME_CHARS)}")
    names = [parameter.name for parameter in tool.parameters]
    if not isinstance(values, dict) or not values.keys() <= set(names):
        raise UsageError(f"{name} takes {'only ' + ', '.join(names) if names else 'no parameters'}")
    options: list[str] = []
    operands = {}
    for parameter in tool.parameters:
        for text in _read_texts(parameter, values.get(parameter.name)):
            if parameter.option:
                options.append(f"{parameter.option}={text}")
            else:
                operands[parameter.name] = text
    if "to" in operands:  # without the sign, the verb may take an address for the start of the message
        operands["to"] = "@" + operands["to"].strip().removeprefix("@")
    if "id" in operands:
        operands["id"] = operands["id"].strip().lower()
    return ToolCall(name, tuple(options), operands)


def _read_texts(parameter: Parameter, value: object) -> list[str]:
    if value in (None, "", []) and not parameter.is_required:
        return []
    texts = value if parameter.is_list else [value]
    if not (isinstance(texts, list) and all(isinstance(text, str) and text.strip() for text in texts)):
        raise UsageError(f"{parameter.name} must be {'a list of texts' if parameter.is_list else 'some text'}")
    if parameter.values and value not in parameter.values:
        raise UsageError(f"{parameter.name} must be {' or '.join(parameter.values)}")
    return texts
