"""Pushes a branch and opens its pull request."""

from __future__ import annotations

from sot_tui.base.errors import RefusedError
from sot_tui.work import gh, git


def open_pull_request(top: str, branch: str, head: str, target: str, message: str) -> str:
    """Push `head` as `branch`, open a pull request into `target`, and return a message for the user."""
    if not (remote := _find_push_remote(top, branch) if gh.is_installed() else ""):
        raise RefusedError("A pull request needs GitHub's gh and a remote to push to")
    default = git.output_or_empty(top, "symbolic-ref", "-q", f"refs/remotes/{remote}/HEAD")
    if branch in {"main", "master", default.removeprefix(f"refs/remotes/{remote}/")}:
        raise RefusedError(f"{branch} is a shared branch, so push it yourself")
    if not (probe := gh.run(top, "pr", "list", f"--head={branch}", "--json", "url")).ok:
        raise RefusedError(f"{probe.error}. Nothing was pushed")
    args = ("--no-follow-tags", "--recurse-submodules=check", "--", remote, f"{head}:refs/heads/{branch}")
    pushed = git.run(top, "push", "--porcelain", *args, timeout=git.WRITE_TIMEOUT_S, detached=True)
    if not pushed.ok:
        rejected = b"[rejected]" in pushed.out
        raise RefusedError(f"{remote} has other commits on {branch}. Pull them first" if rejected else pushed.error)
    title, _, body = (message or git.output(top, "log", "-1", "--format=%B", head)).partition("\n")
    created = gh.run(top, "pr", "create", "--base", target, "--head", branch, "--title", title, "--body", body.strip())
    if created.ok:
        return f"Opened a pull request: {created.out.decode('utf-8', 'replace').strip()}"
    if "already exists" in created.error:
        return f"Pushed {branch} to its open pull request"
    raise RefusedError(f"Pushed {branch} to {remote}, but could not open a pull request: {created.error}")


def _find_push_remote(top: str, branch: str) -> str:
    remotes = git.output_or_empty(top, "remote").split()
    keys = (f"branch.{branch}.pushRemote", "remote.pushDefault", f"branch.{branch}.remote") if remotes[1:] else ()
    candidates = (*(git.output_or_empty(top, "config", key) for key in keys), "origin") if keys else remotes
    return next((name for name in candidates if name in remotes), "")
