"""Which requests are too risky to allow with a tap.

This goes by words, and errs towards risky. It catches what agents do in the course of their work; it cannot know what
a script does, and a command can be written to get past it.
"""

from __future__ import annotations

import os
import re

_WORDS = {
    "delete": r"\b(rm\w{0,4}|rimraf|del|shred|unlink\w*|trash|mkfs|wipe\w*|erase|drop(db)?|truncate|dd|flush(all|db))\b"
    r"|delet|remove|destroy|purge|prune|uninstall|\bgit\b.* (clean|restore|clear|-d|checkout (.* )?(--|\.))(\s|$)"
    r"|\bpush\b.* :\S|\bdown\b.* (-v|--volumes)",
    "force": r"\bforce|--hard|--mirror|--no-verify|-auto-approve|\bpush\b.* \+\S|\b(sudo|doas|p?kill(all)?)\b"
    r"|\b(git|rm|mv|cp|ln|npm)\b.* -[a-z]{0,3}f[a-z]{0,3}\b|\| *(ba|z)?sh\b|dangerously"
    r"|--discard|\bgit\b.* (checkout|switch|branch) (.* )?(?-i:-[BCM])\b",
    "credentials": r"credential|secret|passw|token(?!i)|(api|access|private)[-_ ]?key|authorization|bearer|keychain"
    r"|\.(env(rc)?|ssh|aws|kube|gnupg|netrc|npmrc|pypirc|pgpass|pem|p12|key)\b|\bid_(rsa|ed25519|ecdsa)|/shadow\b"
    r"|\b(printenv|gpg|ssh-\w+|(gh|gcloud) auth|(docker|npm|az) login)\b|\benv *($|[|>])|://[^\s/]+:[^\s/]+@|ntfy-url"
    r"|\$\{?\w*_(key|pass|pat)\b|\bexport -p|\bcurl\b.* (-u|--user)\b",
}
_ELSEWHERE = (
    r"\$\{?(HOME|TMPDIR|OLDPWD|XDG_)|\$\{?\w+\}?/|--global|\b(ssh|scp|crontab|systemctl) |\bcd( -)? *($|[;&])"
    r"|\b(p?npm|bun)\b.* -g\b|\brsync\b.* \S+:"
)
_HARMLESS = r"https?://[^\s;|&<>]+|/dev/(null|std\w+)\b|(?<=command: )/(usr/)?bin/\w+(?= )|</\w+>|(?<!\S)//(?= \w)"


def risks(text: str, project: str) -> list[str]:
    """Return the words for what is risky in a request. Links in the project are followed, so this may block."""
    text += "\n" + re.sub(r"\\\n(  \| )?", "", text)  # also as a shell joins its lines
    text = re.sub(r"[\"'\\]", "", text).replace("\t", " ")
    found = [word for word, signs in _WORDS.items() if re.search(signs, text, re.IGNORECASE | re.MULTILINE)]
    return [*found, "outside the project"] if _leaves(text, project) else found


def _leaves(text: str, project: str) -> bool:
    if not project.rstrip("/") or re.search(_ELSEWHERE, text, re.MULTILINE):
        return True
    root = os.path.realpath(project)
    text = re.sub(rf"(?<![\w./]){re.escape(project)}(?![^\s/;])", ".", text)  # it may have blanks in it
    words = set(re.split(r"\s-\w+(?=[/~.])|[\s\0=:,;|&<>(){}\[\]`@]", re.sub(_HARMLESS, " ", text)))
    return any(
        word.startswith("~") or not f"{os.path.realpath(os.path.join(root, word))}/".startswith(f"{root}/")
        for word in words
    )
