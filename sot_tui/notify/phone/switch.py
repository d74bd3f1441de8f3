"""Whether answers from away are on. The consent is for one push topic, and does not pass to the next."""

from __future__ import annotations

from hashlib import sha256
from urllib.parse import urlsplit

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home
    from sot_tui.notify.settings import Target

PREFIX = "sot-answers-"
"""How every answer topic begins, so that one access rule on a server covers them."""


class Switch(NamedTuple):
    """What the person has agreed to."""

    pushes: str
    """The digest of the push topic's address."""
    topic: str
    """The answer topic's name, a secret."""
    trial: str
    """The digest of the test button's code."""
    share_login: bool = False

    def answers(self, pushes: Target) -> Target:
        """Return the answer topic: on the same server, with the same login."""
        parts = urlsplit(pushes.url)
        path = f"{parts.path.rstrip('/').rpartition('/')[0]}/{self.topic}"
        login = "&".join(pair for pair in parts.query.split("&") if pair.startswith("auth"))
        return pushes._replace(url=parts._replace(path=path, query=login, fragment="").geturl())

    def for_buttons(self, pushes: Target) -> Target:
        """Return it as buttons name it. Whoever reads a push sees this, so the login is left out unless agreed."""
        whole = self.answers(pushes)
        parts = urlsplit(whole.url)
        bare = parts._replace(netloc=parts.netloc.rpartition("@")[2], query="").geturl()
        return whole if self.share_login else whole._replace(url=bare, token="")


def digest(secret: object) -> str:
    """Return what is stored in place of a secret."""
    return sha256(ascii(secret).encode()).hexdigest()[:32]


def file(environ: Mapping[str, str]) -> str:
    """Return the path of the switch."""
    return f"{paths.own_state(environ)}/answers.json"


def read(home: Home, environ: Mapping[str, str], pushes: Target | None) -> Switch | None:
    """Return the switch if it is on for this topic; one that cannot be read is off."""
    match JsonFile(home.disk, file(environ)).fields_or_empty():
        case {"pushes": str(of), "topic": str(topic), "trial": str(trial), "share_login": bool(share_login)}:
            return Switch(of, topic, trial, share_login) if pushes and of == digest(pushes.url) else None
    return None
