"""Finds signs that an agent's permission request is destructive, for requests that the allow-list does not cover.

If a sign is found, the push has no Yes button. Finding none proves nothing, so Yes still needs a confirming tap.
"""

from __future__ import annotations

import os
import re

CREDENTIALS, OUTSIDE, DELETE = "credentials", "outside the project", "delete"

_RISKY_KEYWORDS = {
    DELETE: r"\b(rm\w{0,4}|rimraf|del|shred|unlink\w*|trash|mkfs|wipe\w*|erase|drop(db)?|truncate|dd|flush(all|db))\b"
    r"|delet|remove|destroy|purge|prune|uninstall|\bgit\b.* (clean|restore|clear|-d|checkout (.* )?(--|\.))(\s|$)"
    r"|\bpush\b.* :\S|\bdown\b.* (-v|--volumes)",
    "force": r"\bforce|--hard|--mirror|--no-verify|-auto-approve|\bpush\b.* \+\S|\b(sudo|doas|p?kill(all)?)\b"
    r"|\b(git|rm|mv|cp|ln|npm)\b.* -[a-z]{0,3}f[a-z]{0,3}\b|\| *(ba|z)?sh\b|dangerously"
    r"|--discard|\bgit\b.* (checkout|switch|branch) (.* )?(?-i:-[BCM])\b",
    CREDENTIALS: r"credential|secret|passw|token(?!i)|(api|access|private)[-_ ]?key|authorization|bearer|keychain"
    r"|\.(env(rc)?|ssh|aws|kube|gnupg|netrc|npmrc|pypirc|pgpass|pem|p12|key)\b|\bid_(rsa|ed25519|ecdsa)|/shadow\b"
    r"|\b(printenv|gpg|ssh-\w+|(gh|gcloud) auth|(docker|npm|az) login)\b|\benv *($|[|>])|://[^\s/]+:[^\s/]+@|ntfy-url"
    r"|\$\{?\w*_(key|pass|pat)\b|\bexport -p|\bcurl\b.* (-u|--user)\b",
}
_OUTSIDE_HINTS = (
    r"\$\{?(HOME|TMPDIR|OLDPWD|XDG_)|\$\{?\w+\}?/|--global|\b(ssh|scp|crontab|systemctl) |\bcd( -)? *($|[;&])"
    r"|\b(p?npm|bun)\b.* -g\b|\brsync\b.* \S+:"
)
_NOT_A_PATH = (
    r"https?://[^\s;|&<>]+|/dev/(null|std\w+)\b|(?:^|(?<=command: ))/(usr/)?bin/\w+(?= )|</\w+>|(?<!\S)//(?= \w)"
)
_ROOT = "'"
"""A placeholder for the project's path. It is unambiguous because quotes have been removed from the text."""


def find_risky_keywords(text: str) -> list[str]:
    """Return the categories of risky keywords in a text: delete, force or credentials."""
    text = _strip_quotes(text)
    return [kind for kind, signs in _RISKY_KEYWORDS.items() if re.search(signs, text, re.IGNORECASE | re.MULTILINE)]


def mentions_location_outside_project(text: str, project: str, folder: str = "") -> bool:
    """Return whether a text mentions a location outside the project.

    Relative paths start in `folder`, and symlinks are followed.
    """
    text = _strip_quotes(text)
    if not project.rstrip("/") or re.search(_OUTSIDE_HINTS, text, re.MULTILINE):
        return True
    root = os.path.realpath(project)
    text = re.sub(rf"(?<![\w./]){re.escape(project)}(?![^\s/;])", _ROOT, text)  # the path may contain spaces
    text = re.sub(_NOT_A_PATH, " ", text, flags=re.MULTILINE)
    words = {word.replace(_ROOT, root) for word in re.split(r"\s-\w+(?=[/~.])|[\s\0=:,;|&<>(){}\[\]`@]", text)}
    return any(
        word.startswith("~") or not f"{os.path.realpath(os.path.join(root, folder, word))}/".startswith(f"{root}/")
        for word in words
    )


def _strip_quotes(text: str) -> str:
    text += "\n" + re.sub(r"\\\n(  \| )?", "", text)  # also as a shell joins its lines
    return re.sub(r"[\"'\\]", "", text).replace("\t", " ")
