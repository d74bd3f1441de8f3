"""Finds the address at which a forge opens a request for a pushed branch, and points it at the target. No I/O."""

import re
from collections.abc import Sequence
from urllib.parse import quote

_ADDRESS = re.compile(r"https?://[!-~]+")
_FORMS_WITH_TARGET = {
    r"(.*/merge_requests/new\?(?!.*target_branch).*)": r"\1&merge_request%5Btarget_branch%5D={}",  # GitLab
    r"(.*/pull-requests/new\?(?!.*dest=).*)": r"\1&dest={}",  # Bitbucket
    r"(.*)/compare/.*?\.\.\.(.*)": r"\1/compare/{}...\2",  # Forgejo, and older versions of Gitea
}
_FORM_WITHOUT_FORK = {r"(.*)/pulls?/new/(.*)": r"\1/compare/{}...\2"}  # GitHub and Gitea
"""From a fork, the original address leads to the project, and this one would not."""


def find_request_address(output: Sequence[str]) -> str:
    """Return the address that a forge prints after a push for opening or viewing a pull or merge request, or ""."""
    message = "\n".join(line for line in output if line.startswith("remote:"))
    # Other addresses, such as that of a security notice, may come before it.
    match = _ADDRESS.search(message, max(0, message.lower().find("request"))) or _ADDRESS.search(message)
    return match[0] if match else ""


def add_target(address: str, target: str, *, is_from_fork: bool) -> str:
    """Return an address that proposes `target` in place of the forge's default branch. An unknown form is unchanged."""
    forms = _FORMS_WITH_TARGET if is_from_fork else _FORMS_WITH_TARGET | _FORM_WITHOUT_FORK
    for pattern, template in forms.items():
        match = re.fullmatch(pattern, address)
        if match:
            return match.expand(template.format(quote(target, errors="surrogateescape")))
    return address
