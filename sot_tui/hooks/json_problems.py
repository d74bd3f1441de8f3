"""Explains why a settings file is not strict JSON, with the line number and a fix. Does no I/O."""

from __future__ import annotations

import json
import math
import re

from sot_tui.base import text_encoding

_LEXEME = r'(?P<string>"(?:[^"\\]|\\.)*+")(?P<colon>\s*:)?|(?P<number>-?(?:\d[\d.eE+-]*|NaN|Infinity))|[{}]'


def explain_json_error(data: bytes) -> str | None:
    """Explain the first mistake in a file that is not valid JSON; None if it is not a common mistake."""
    if (encoding := text_encoding.detect_encoding(data)) != "UTF-8":
        return f"it is saved as {encoding}; save it as UTF-8"
    try:
        text = text_encoding.decode_text(data)
        json.loads(text, parse_int=str)
    except json.JSONDecodeError as error:
        return _describe_syntax_error(error)
    except ValueError as error:
        return str(error)
    except RecursionError:
        return None
    return _describe_value_lost_on_save(text)


def _describe_syntax_error(error: json.JSONDecodeError) -> str:
    before, rest = error.doc[: error.pos].rstrip(), error.doc[error.pos :]
    if rest.startswith(("//", "/*", "#")):
        return f"not JSON: line {error.lineno} has a comment; remove it"
    if rest.startswith("```"):
        return f"not JSON: line {error.lineno} has ```; remove it"
    if "trailing comma" in error.msg or (before.endswith(",") and rest.startswith(("}", "]"))):
        line = before.count("\n") + 1
        return f"not JSON: line {line} has a comma after the last item; remove it"
    return f"not JSON: {error.msg} (line {error.lineno}, column {error.colno})"


def _describe_value_lost_on_save(text: str) -> str | None:
    """Describe the first part of a JSON text that parses but would not survive a rewrite; None if there is none.

    An example is a duplicate key. The text is scanned here because the parser gives no line number for such problems.
    """
    open_objects: list[dict[str, int]] = []
    key, line, position = '""', 1, 0
    for token in re.finditer(_LEXEME, text):
        line, position = line + text.count("\n", position, token.start()), token.start()
        if token[0] == "{":
            open_objects.append({})
        elif token[0] == "}":
            open_objects.pop()
        elif token["colon"]:
            key = json.dumps(json.loads(token["string"]))
            if key in open_objects[-1]:
                where = f"in lines {open_objects[-1][key]} and {line}"
                return f"the key {key} appears twice in one object, {where}; merge the two, or remove one"
            open_objects[-1][key] = line
        if token["number"] and not math.isfinite(float(token["number"])):
            return f"line {line} has a number that is out of range, at the key {key}; correct it"
        if token["string"] and re.search("[\ud800-\udfff]", json.loads(token["string"])):
            return f"line {line} has half of a surrogate pair, at the key {key}; remove it"
    return None
