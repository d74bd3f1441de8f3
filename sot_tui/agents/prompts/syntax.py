"""Finds the attachments, mentions and paths in a prompt's text. No I/O.

An attachment is a tag such as `[Image shot.png 3fa9c2d1e0b4]`, so whatever stores the text also keeps its attachments.
"""

import re

from sot_tui.base.records import Record
from sot_tui.base.task_text import ATTACHMENT_TAG

IMAGE = "Image"
FILE = "File"

_MENTION = re.compile(r'(?<![^\s\ufeff。、？！])@(?:"([^"\n]+)"|(\S+))')
"""A file mention, such as `@src/app.py` or `@"my notes.md"`."""
_QUOTED_LINE = re.compile(r"(?m)^>.*")
_ROOT_FOLDERS = "bin|boot|dev|etc|home|lib|media|mnt|opt|private|proc|root|sbin|srv|sys|tmp|usr|var|Users|Volumes"
_LITERAL_SLASH = re.compile(rf"\s*/(?:(?![\w:-]+(?:\s|\Z))|(?:{_ROOT_FOLDERS})(?:\s|\Z))")
"""A leading slash that starts no slash command, as in `/etc/hosts is wrong` or `/tmp is full`."""
_TAB_OR_CONTROL = re.compile(r"[\x00-\x09\x0b\x0c\x0e-\x1f\x7f-\x9f]")
_IMAGE_NAME_AT_LINE_END = re.compile(r"""(?im)\.(?:png|jpe?g|gif|webp)['"]?\s*$""")
_EXIT_WORDS = frozenset({"exit", "quit", ":q", ":q!", ":wq", ":wq!"})


class Attachment(Record):
    """A stored file that a prompt refers to by a tag: `[kind name digest]`."""

    kind: str
    name: str
    digest: str

    @property
    def tag(self) -> str:
        return f"[{self.kind} {self.name} {self.digest}]"


def list_attachments(text: str) -> list[Attachment]:
    """Return a text's attachments in order, without repeats."""
    return list(dict.fromkeys(Attachment(*groups) for groups in ATTACHMENT_TAG.findall(text)))


def list_mentions(text: str) -> list[str]:
    """Return the names that follow an `@`, without a range of lines or the sentence's punctuation."""
    names = (quoted or bare.rstrip(".,;:!?)'\"`") for quoted, bare in _MENTION.findall(text))
    return list(dict.fromkeys(filter(None, (name.partition("#")[0] for name in names))))


def find_references(text: str) -> frozenset[Attachment | str]:
    """Return the attachments in a prompt, and its mentions as strings."""
    return frozenset((*list_attachments(text), *list_mentions(text)))


def format_mention(path: str) -> str:
    return f'@"{path}"' if re.search(r"\s", path) else f"@{path}"


def escape_references(text: str) -> str:
    """Make somebody else's text safe to quote. A mention in it would hand the model any file, without a permission."""
    text = re.sub(r"(?<![\w\\`])@(?=\S)", r"\\@", text)
    return ATTACHMENT_TAG.sub(lambda tag: f"({tag[0][1:-1]})", text)


def escape_quoted_paths(text: str) -> str:
    """Escape mentions of paths in quoted lines, which hold check output and other people's comments."""

    def escape(mention: re.Match[str]) -> str:
        looks_like_path = re.search(r"[/~]|\.\w", mention[0])
        return "\\" + mention[0] if looks_like_path else mention[0]

    return _QUOTED_LINE.sub(lambda line: _MENTION.sub(escape, line[0]), text)


def has_quotation(text: str) -> bool:
    return _QUOTED_LINE.search(text) is not None


def is_altered_by_typing(text: str) -> bool:
    """Return whether a text would not reach the model as it is, if it were pasted into Claude Code's input box.

    Tabs become spaces, and control characters cannot be pasted. A line that ends with an image's name is replaced by
    the image, or moved to the end if there is none. A word such as `exit` ends the session.
    """
    return bool(_TAB_OR_CONTROL.search(text) or _IMAGE_NAME_AT_LINE_END.search(text)) or text.strip() in _EXIT_WORDS


def is_slash_command(text: str) -> bool:
    return text.startswith("/") and not begins_with_literal_slash(text)


def begins_with_literal_slash(text: str) -> bool:
    """Return whether a text only looks like a command, as `/etc/hosts is wrong` and `/tmp is full` do."""
    return _LITERAL_SLASH.match(text) is not None
