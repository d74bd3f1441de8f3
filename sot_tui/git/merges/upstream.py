"""Fetches the remote copy of a landing's target, and says how the two stand. Only its remote-tracking ref moves."""

import threading

from sot_tui.base.records import Record
from sot_tui.git import repos, runner
from sot_tui.git.branches import refs, start_point
from sot_tui.git.pulls import push, remotes
from sot_tui.git.runner import GitReader


class Upstream(Record):
    """The remote copy of a branch, as last fetched. `ref` is empty if it has none."""

    ref: str = ""
    remote: str = ""
    commit: str = ""
    ahead: int = 0
    """How many commits only the local branch has."""
    behind: int = 0
    fetch_error: str = ""

    @property
    def name(self) -> str:
        return self.ref.removeprefix(refs.REMOTES)

    @property
    def branch(self) -> str:
        """The branch's name on the remote."""
        return self.name.removeprefix(f"{self.remote}/")

    @property
    def is_newer(self) -> bool:
        """Whether the local branch is only behind it, so that a landing starts from here."""
        return bool(self.behind) and not self.ahead

    @property
    def has_diverged(self) -> bool:
        return bool(self.behind and self.ahead)


NO_UPSTREAM = Upstream()


class UpstreamFetcher:
    """Fetches each target once, for all the plans of one landing. Threads may share it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._fetched: dict[tuple[str, str, bool], Upstream] = {}

    def fetch(self, folder: str, branch: str, *, for_request: bool) -> Upstream:
        """Return a local branch's upstream; `for_request`, the one that pull requests go to. Raises SotError."""
        key = (repos.find_common_git_folder(folder), branch, for_request)
        with self._lock:
            if key not in self._fetched:
                # In a fork, the branch may track the fork, although its pull requests go to the project.
                remote = remotes.find_project_remote(folder) if for_request else ""
                self._fetched[key] = _fetch_upstream(folder, branch, remote)
            return self._fetched[key]


def _fetch_upstream(folder: str, branch: str, preferred_remote: str) -> Upstream:
    local = refs.read_branch_refs(GitReader(folder), branch)
    preferred = [ref for ref in local.remotes if ref.startswith(f"{refs.REMOTES}{preferred_remote}/")]
    ref = next(iter(preferred or local.remotes), "")
    remote = start_point.find_remote(runner.read_git(folder, "remote").split(), ref) if ref else ""
    if not (local.commit and remote):
        return NO_UPSTREAM
    error = fetch_or_explain(folder, remote, ref)
    commit = runner.read_git(folder, "rev-parse", "--verify", f"{ref}^{{commit}}")
    counts = runner.read_git(folder, "rev-list", "--left-right", "--count", f"{local.commit}...{commit}", "--")
    ahead, behind = map(int, counts.split())
    return Upstream(ref, remote, commit, ahead, behind, error)


def fetch_or_explain(folder: str, remote: str, ref: str) -> str:
    """Update a remote-tracking ref, unless the project says not to fetch. Return why that failed, or ""."""
    result = start_point.fetch_branch(folder, remote, ref)
    if result is None or result.ok:
        return ""
    return push.hide_credentials(result.error.removeprefix("fatal: ")).removesuffix(".")
