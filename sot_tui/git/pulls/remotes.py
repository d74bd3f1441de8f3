"""Works out from a clone's remotes where its pull requests are opened, and where a branch is pushed.

The order of preference is gh's: `gh repo set-default`, then the remotes `upstream`, `github` and `origin`. A host
counts as GitHub only if it is github.com, `GH_HOST` or one that gh is signed in to, so no other server gets a token.
"""

import os
import re

from sot_tui.base import runner
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import gh
from sot_tui.git.pulls.values import GitHubRepository
from sot_tui.git.runner import read_git, read_git_entries

_PREFERRED_NAMES = ("upstream", "github", "origin")
_URL = re.compile(
    r"(?:(?P<scheme>[\w+]+)://)?(?:[^@/]+@)?(?P<host>\w[\w.-]*)(?(scheme)(?::\d+)?/|:/?)"
    r"(?P<owner>\w[\w.-]*)/(?P<name>[\w.-]+?)(?:\.git)?/*"
)
"""A remote's URL, such as `https://github.com/owner/name` or `git@github.com:owner/name.git`."""
_SSH_CONFIG_TIMEOUT_S = 5


class NotOnGitHubError(RefusedError):
    """The clone has no remote that gh can reach."""


class GitRemote(Record):
    """A git remote, with the GitHub repositories behind its fetch and push URLs."""

    name: str
    fetch_url: str
    push_urls: tuple[str, ...]
    fetches_from: GitHubRepository | None
    pushes_to: GitHubRepository | None


class RepositoryRemotes(Record):
    """A clone's remotes, and the repository in which its pull requests are opened."""

    remotes: tuple[GitRemote, ...]
    project: GitHubRepository
    project_url: str
    """The URL from which git can fetch `project`."""
    settings: dict[str, str]
    """The clone's git config."""

    @property
    def project_remote(self) -> str:
        """The name of the remote that fetches from `project`, if there is one."""
        return next((remote.name for remote in self.remotes if remote.fetch_url == self.project_url), "")

    @property
    def owners_of_push_repositories(self) -> set[str]:
        """The owners, in lower case, of the repositories that the clone pushes to."""
        return {remote.pushes_to.owner.lower() for remote in self.remotes if remote.pushes_to}

    def upstream_branch_name(self, branch: str) -> str:
        """Return the name of the remote branch that a local branch tracks, or an empty string."""
        return self.settings.get(f"branch.{branch}.merge", "").removeprefix("refs/heads/")

    def choose_push_remote(self, branch: str, login: str, owner: str = "") -> GitRemote:
        """Return the remote to push a branch to. Raises RefusedError if there is none on GitHub.

        `login` is the user's GitHub account, whose fork is preferred. With `owner`, only that account's repositories
        count.
        """
        usable = {
            remote.name: remote
            for remote in self.remotes
            if remote.pushes_to and owner.lower() in {"", remote.pushes_to.owner.lower()}
        }
        configured = self.settings.get(f"branch.{branch}.pushremote") or self.settings.get("remote.pushdefault", "")
        if configured and not owner and configured not in usable:
            raise RefusedError(
                f"git is set to push {branch} to {configured}, which is not on GitHub. "
                f"Name another remote with git config branch.{branch}.pushRemote"
            )
        tracked = self.settings.get(f"branch.{branch}.remote") if self.upstream_branch_name(branch) == branch else ""
        own_forks = (
            name
            for name, remote in usable.items()
            if remote.pushes_to and remote.pushes_to.owner.lower() == login.lower()
        )
        # In order: git's push setting, the remote that the branch tracks, the user's fork, then the usual names.
        name = next((name for name in (configured, tracked, *own_forks, "fork", "origin") if name in usable), "")
        if not name and len(usable) != 1:
            raise RefusedError("It is not clear which remote to push to. Set one with git config remote.pushDefault")
        remote = usable[name or next(iter(usable))]
        if len(remote.push_urls) > 1:
            raise RefusedError(f"{remote.name} pushes to several addresses, so push {branch} yourself")
        return remote


def read_repository_remotes(folder: str) -> RepositoryRemotes:
    """Read a clone's remotes, without using the network. Raises NotOnGitHubError if none is on GitHub."""
    urls: dict[str, dict[str, list[str]]] = {}
    for name, url, use in re.findall(r"(?m)^(\S+)\t(.*?) \((fetch|push)\)", read_git(folder, "remote", "-v")):
        urls.setdefault(name, {"fetch": [], "push": []})[use].append(url)
    all_urls = {url for by_use in urls.values() for url in by_use["fetch"] + by_use["push"]}
    addresses = {url: _parse_github_url(folder, url) for url in all_urls}
    remotes = []
    for name, by_use in urls.items():
        if by_use["fetch"] and by_use["push"]:
            fetch_url = by_use["fetch"][0]
            push_urls = tuple(by_use["push"])
            remotes.append(GitRemote(name, fetch_url, push_urls, addresses[fetch_url], addresses[push_urls[0]]))
    if not any(remote.fetches_from for remote in remotes):
        raise NotOnGitHubError("None of the repository's remotes is on a GitHub host that gh is signed in to")
    entries = (entry.partition("\n") for entry in read_git_entries(folder, "config", "-z", "--list"))
    settings = {key: value for key, _, value in entries}
    remotes.sort(
        key=lambda remote: (
            remote.fetches_from is None,
            f"remote.{remote.name}.gh-resolved" not in settings,
            (*_PREFERRED_NAMES, remote.name).index(remote.name),
        )
    )
    project = remotes[0].fetches_from or GitHubRepository()
    url = remotes[0].fetch_url
    chosen = re.search(r"(\w[\w.-]*)/([\w.-]+)$", settings.get(f"remote.{remotes[0].name}.gh-resolved", ""))
    if chosen:
        url = chosen[0].join(url.rsplit(project.full_name, 1))  # a default repository that has no remote of its own
        project = GitHubRepository(project.host, *chosen.groups())
    return RepositoryRemotes(tuple(remotes), project, url, settings)


def find_project_remote(folder: str) -> str:
    """Return the remote of the GitHub repository in which the clone's pull requests are opened, or ""."""
    try:
        return read_repository_remotes(folder).project_remote
    except NotOnGitHubError:
        return ""


def has_github_remote(folder: str) -> bool:
    """Return whether the clone fetches from a GitHub repository."""
    urls = re.findall(r"(?m)^\S+\t(.*?) \(fetch\)", read_git(folder, "remote", "-v"))
    return any(_parse_github_url(folder, url) for url in urls)


def _parse_github_url(folder: str, url: str) -> GitHubRepository | None:
    match = _URL.fullmatch(url)
    if not match:
        return None
    host = _normalize_github_hostname(match["host"])
    if not _is_github_host(folder, host):
        is_ssh = not match["scheme"] or "ssh" in match["scheme"]
        host = _normalize_github_hostname(_resolve_ssh_alias(match["host"])) if is_ssh else ""
        if not (host and _is_github_host(folder, host)):
            return None
    return GitHubRepository(host, match["owner"], match["name"])


def _normalize_github_hostname(host: str) -> str:
    return "github.com" if host.lower() in {"ssh.github.com", "www.github.com"} else host.lower()


def _is_github_host(folder: str, host: str) -> bool:
    if host in {"github.com", os.environ.get("GH_HOST", "").lower()}:
        return True
    user = gh.run_gh(folder, "config", "get", "--host", host, "user")
    return user.ok and bool(user.out.strip())


def _resolve_ssh_alias(alias: str) -> str:
    """Return the host name that the user's ssh config gives an alias. `ssh -G` makes no connection."""
    match = re.search(
        r"(?m)^hostname (\S+)", runner.run_and_capture_stdout(["ssh", "-G", alias], _SSH_CONFIG_TIMEOUT_S)
    )
    return match[1] if match and match[1] != alias.lower() else ""
