"""Opens a pull request on GitHub for a branch that has been pushed."""

import re

from sot_tui.base.errors import RefusedError
from sot_tui.git import gh
from sot_tui.git.pulls.values import DRAFT, OPEN, GitHubRepository, PullRequest
lazy from sot_tui.git.pulls.description import PullRequestText

WRITE_TIMEOUT_S = 90


def create_pull_request(
    folder: str, project: GitHubRepository, new: PullRequest, text: PullRequestText, *, draft: bool
) -> PullRequest:
    """Open `new`, which names the branch, its owner and the base. Return it with its number. Raises RefusedError."""
    head = f"{new.head_owner}:{new.branch}" if new.head_owner else new.branch
    args = ["pr", "create", f"--repo={project.gh_repo_option_value}", f"--base={new.base}", f"--head={head}"]
    args += [f"--title={text.title.strip()}", "--body-file=-"]
    if draft:
        args.append("--draft")
    created = gh.run_gh(folder, *args, timeout=WRITE_TIMEOUT_S, stdin_data=text.body.encode(errors="replace"))
    link = re.search(r"https?://\S+/pull/(\d+)", created.out.decode(errors="replace"))
    if not (created.ok and link):
        raise RefusedError("gh printed no link" if created.ok else created.error)
    return new.replace(number=int(link[1]), url=link[0], state=DRAFT if draft else OPEN)
