"""Stores whether answering from the phone is enabled. Changing the push topic requires the user's consent again."""

from collections.abc import Mapping
from hashlib import sha256
from urllib.parse import urlsplit

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.notify.settings import PushTarget

ANSWER_TOPIC_PREFIX = "sot-answers-"
"""The prefix of every answer topic, so that one access rule on the server covers them all."""


class PhoneAnswerSettings(Record):
    """The user's stored consent and settings for answering from the phone."""

    pushes: str
    """The hash of the push topic's URL."""
    topic: str
    """The answer topic's name, a secret."""
    trial: str
    """The hash of the test button's code."""
    share_login: bool = False

    def build_ntfy_topic_for_answers(self, pushes: PushTarget) -> PushTarget:
        """Return the ntfy topic that button taps are posted to. It uses the push topic's server and credentials."""
        parts = urlsplit(pushes.url)
        path = f"{parts.path.rstrip('/').rpartition('/')[0]}/{self.topic}"
        login = "&".join(pair for pair in parts.query.split("&") if pair.startswith("auth"))
        return pushes._replace(url=parts._replace(path=path, query=login, fragment="").geturl())

    def build_ntfy_topic_for_push_buttons(self, pushes: PushTarget) -> PushTarget:
        """Return the ntfy topic for button taps, in the form that is embedded in a push's buttons.

        Anyone who reads a push can see it, so credentials are left out unless the user agreed to share them.
        """
        with_login = self.build_ntfy_topic_for_answers(pushes)
        parts = urlsplit(with_login.url)
        bare = parts._replace(netloc=parts.netloc.rpartition("@")[2], query="").geturl()
        return with_login if self.share_login else with_login._replace(url=bare, token="")


def hash_secret(secret: object) -> str:
    """Return a short hash to store in place of a secret."""
    return sha256(ascii(secret).encode()).hexdigest()[:32]


def get_phone_answer_settings_path(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/answers.json"


def read_phone_answer_settings(
    home: CommHome, environ: Mapping[str, str], pushes: PushTarget | None
) -> PhoneAnswerSettings | None:
    """Return the stored settings if phone answers are enabled for this topic. An unreadable file means disabled."""
    file = JsonFile(home.disk, get_phone_answer_settings_path(environ))
    stored = file.read_or_default(stored_as(PhoneAnswerSettings), None)
    return stored if stored and pushes and stored.pushes == hash_secret(pushes.url) else None
