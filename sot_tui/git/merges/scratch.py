"""The scratch worktree, in which a merge is built and checked (docs/internals/merging.md).

It belongs to a separate small repository, which shares the objects and settings of the user's repository and has a copy
of its refs. So the target branch can be checked out under its real name, `git worktree list` does not show the scratch
worktree, and git commands in a hook or check cannot move the user's branches. Use it only while holding the
repository's merge lock.
"""

import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cached_property
lazy import shutil

from sot_tui.agents import catalog
from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.git import ignored_files, project, repos, runner, side_folders
from sot_tui.git.confinement.commands import CommandRights, Confinement
from sot_tui.git.merges import hooks, inspection
from sot_tui.git.merges.context import CommandExitAndOutput, MergeContext, run_cancellable_command
from sot_tui.git.runner import ask_for_git_folder, build_git_command, describe_failure
from sot_tui.git.side_folders import delete_path
from sot_tui.git.working_copy import disposable
from sot_tui.git.working_copy.environment import describe_working_copy
lazy from sot_tui.git.merges.plan import MergePlan

_KEPT_GIT_FILES = frozenset({"index", "objects", "modules"})
_SHARED_GIT_FILES = ("info/attributes", "info/exclude", "info/grafts", "rr-cache", "lfs")
_COPIED_REFS = ("refs/heads", "refs/tags", "refs/remotes", "refs/notes", "refs/replace")
_CONFIG = """\
[core]
repositoryformatversion = {version}
{extensions}
[include]
{includes}
[core]
bare = false
worktree = {tree}
fsmonitor =
sparseCheckout = {is_sparse}
sparseCheckoutCone = false
splitIndex = false
ignoreStat = false
[index]
sparse = false
[submodule]
recurse = false
[gc]
auto = 0
[maintenance]
auto = false
"""
_NO_DOWNLOADS = {"GIT_LFS_SKIP_SMUDGE": "1"}
_SESSION_PREFIXES = ("SOT_SESSION", "SOT_WORKSPACE", "SOT_COMM_SELF_FILE", "SOT_COMM_NAME", "GIT_REFLOG_ACTION")
PATTERNS_FILE = "info/sparse-checkout"


class ScratchWorktree:
    """A reusable checkout for one repository's merges. It holds no user data, so anything in it may be deleted."""

    def __init__(self, context: MergeContext, plan: MergePlan, others: Sequence[MergePlan] = ()) -> None:
        """Work out the paths, without creating anything. `others` are the plans that land together with `plan`."""
        self._context = context
        self.plan = plan
        # Outside the project, or tools would find the main checkout's node_modules and settings in a parent folder.
        self._parent = side_folders.get_path(side_folders.SCRATCH, plan.common)
        self._git_folder = f"{self._parent}/scratch.git"
        self.hooks_folder = f"{self._git_folder}/merge-hooks"
        self.path = f"{self._parent}/work/{os.path.basename(plan.repo.project_path) or 'project'}"
        self.is_confined = any(item.is_sandboxed for item in (plan, *others))
        copy = describe_working_copy(plan.repo, self.path, self._git_folder)
        self.working_copy = copy.replace(is_sandboxed=self.is_confined)
        self.rights = Confinement(self.working_copy, plan.common, self._parent) if self.is_confined else CommandRights()
        self._environ = _remove_agent_variables(project.environ_without_git_repo_variables())
        self._sparse_patterns = build_patterns(plan, others)
        self.is_new = not os.path.isdir(self.path)
        """Whether the scratch worktree has nothing left from earlier merges."""

    @cached_property
    def command_environ(self) -> dict[str, str]:
        """The environment of hooks and of the project's commands. Read it only once files are checked out."""
        return self.working_copy.build_environment(self._environ)

    def check_out_target_branch(self) -> None:
        """Check out the target branch at the commit that the merge builds on.

        The scratch worktree is created or repaired first if needed.
        """
        try:
            previous = runner.read_git_or_empty(self.path, *self._build_git_location_options(), "rev-parse", "HEAD")
            patterns = read_patterns(self._git_folder)
            if patterns and not self._sparse_patterns:
                self.recreate()
            self._recreate_git_folder()
            self.restore_files(is_outdated=(previous, patterns) != (self.plan.commits.start, self._sparse_patterns))
        except RefusedError, OSError:
            self._context.raise_if_cancelled()
            # It holds no user data, so any damage is repaired by starting again.
            self.recreate()
        self._separate_from_runs_with_other_rights()
        for name in set(os.listdir(f"{self._git_folder}/objects")) - {"info"}:  # of results that did not land
            delete_path(f"{self._git_folder}/objects/{name}")

    def _separate_from_runs_with_other_rights(self) -> None:
        """Delete the kept build folders whenever confined and unconfined runs take turns.

        What a task has left there must not run with the user's rights. Nor may a task get the hard links that the
        user's tools make into their caches.
        """
        mark = f"{self._parent}/was-confined"
        if os.path.exists(mark) == self.is_confined:
            return
        self.delete_untracked_files(keep_generated=False)
        if self.is_confined:
            _write_file(mark, "")
        else:
            os.unlink(mark)

    def continue_with(self, plan: MergePlan) -> None:
        """Check out the commit that another plan builds on. Untracked files, such as the set-up's, stay."""
        self.plan = plan
        branch = plan.source.branch
        # A tag of the same name would be merged in place of the branch.
        updates = f"delete refs/tags/{branch}\nupdate refs/heads/{branch} {plan.source.head}\n"
        if branch != plan.target:
            self.read_git_output("update-ref", "--stdin", stdin_data=os.fsencode(updates))
        self._write_head(plan.target)
        self.run_git_without_hooks("reset", "--quiet", "--hard", plan.commits.start)

    def recreate(self) -> None:
        """Delete the scratch worktree and create it again, with the target branch checked out."""
        delete_path(self._parent)
        self.is_new = True
        self._recreate_git_folder()
        self.restore_files()

    def restore_files(self, *, keep_untracked: bool = False, is_outdated: bool = False) -> None:
        """Reset the scratch worktree's files to HEAD, and delete untracked ones unless `keep_untracked` is set.

        Folders listed in the `sot-tui.made` setting are always kept, as a build cache. Pass `is_outdated` if the files
        are known to differ from HEAD, to skip checking that.
        """
        if os.path.lexists(f"{self.path}/.gitmodules") and not keep_untracked:
            self._empty_submodule_folders()
        if (
            is_outdated
            or not runner.run_git(
                self.path, *self._build_git_location_options(), "diff-index", "--quiet", "HEAD", "--"
            ).ok
        ):
            self.run_git_without_hooks("reset", "--quiet", "--hard")
        if not keep_untracked:
            self.delete_untracked_files(keep_generated=True)

    def delete_untracked_files(self, *, keep_generated: bool) -> None:
        """Delete untracked and ignored files from the scratch worktree.

        With `keep_generated`, keep the build output folders listed in the git setting `sot-tui.made`.
        """
        folders = [name.rstrip("/") for name in self.plan.settings.generated if keep_generated]
        patterns = (name[1:] if name.startswith("./") else name for name in folders)
        self.run_git_without_hooks("clean", "-ffdxq", *(f"--exclude={pattern}/" for pattern in patterns))

    def run_git_without_hooks(self, *args: str) -> None:
        """Run a git command that rewrites the scratch worktree, without hooks. Raises RefusedError if it fails."""
        argv, environ = build_git_command(
            self.path,
            (*self._build_git_location_options(), *args),
            settings=(f"core.hooksPath={self._git_folder}/no-hooks",),
            extra_env=_NO_DOWNLOADS,
            inherited=self._environ,
        )
        code, output = run_cancellable_command(self._context, argv, self.path, environ, show_output=False)
        if code:
            cause = describe_failure(output, f"git ended with {code}")
            raise RefusedError(f"The scratch copy {self.path} could not be prepared: {cause}")

    def run_git_as_user(
        self, *args: str, wanted_hooks: Sequence[hooks.GitHook] = (), variables: Mapping[str, str] | None = None
    ) -> CommandExitAndOutput:
        """Run git as the user would, but only with `wanted_hooks`. `hook_runner.py` prepares the files for those."""
        delete_path(self.hooks_folder)
        hooks.write_hook_wrappers(self.hooks_folder, wanted_hooks)
        argv, environ = build_git_command(
            self.path,
            args,
            settings=(f"core.hooksPath={self.hooks_folder}",),
            extra_env={**_NO_DOWNLOADS, **(variables or {})},
            inherited=self.command_environ if wanted_hooks else self._environ,
            as_user=True,
        )
        # The hooks' PATH begins in the scratch worktree, where a branch could have put a `git` of its own.
        argv[0] = shutil.which(argv[0]) or argv[0]
        return run_cancellable_command(self._context, argv, self.path, environ, show_output=bool(wanted_hooks))

    def move_head(self, branch: str, commit: str) -> None:
        """Put HEAD on `branch` at `commit`. The index and the files stay, so what differs from `commit` is staged."""
        self.read_git_output("update-ref", f"refs/heads/{branch}", commit)
        self._write_head(branch)

    def _write_head(self, branch: str) -> None:
        _write_file(f"{self._git_folder}/HEAD", f"ref: refs/heads/{branch}\n")

    def read_git_output(self, *args: str, stdin_data: bytes = b"") -> str:
        """Run git in the scratch worktree and return its output. Raises RefusedError if it fails.

        Use it only for commands that read something or set a ref.
        """
        options = (*self._build_git_location_options(), "-c", f"core.hooksPath={self._git_folder}/no-hooks")
        return runner.read_git(self.path, *options, *args, stdin_data=stdin_data)

    def write_message_file(self, message: str) -> str:
        """Store a commit message outside the work tree, and return the file's path."""
        path = f"{self._git_folder}/sot-tui-message"
        _write_file(path, f"{message}\n")
        return path

    def add_ignored_files_and_submodules(self) -> None:
        """Add what the project's commands need besides tracked files: ignored files, submodules and LFS content."""
        if self.plan.config.get("filter.lfs.clean") and os.path.isdir(f"{self.plan.common}/lfs/objects"):
            self.run_git_without_hooks("lfs", "checkout")  # only what the user has downloaded
        errors = ignored_files.copy_project_files(self.plan.checkout, self.path)
        if errors:
            raise RefusedError(f"The scratch copy could not be prepared: {errors[0]}")
        self.check_out_submodules()

    def touch_python_manifests(self) -> None:
        """Make uv build the project again. It goes by these files' times, and would not restore a C extension."""
        names = self.read_git_output("ls-files", "-z", "--", ":(glob)**/pyproject.toml").split("\0")
        for name in filter(None, names):
            with suppress(FileNotFoundError):  # as in a sparse checkout
                os.utime(f"{self.path}/{name}", follow_symlinks=False)

    def delete_copied_files(self) -> None:
        """Delete the copies of the user's ignored files, which may hold secrets."""
        for name in disposable.read_record(self._git_folder):
            path = f"{self.path}/{name}"
            folder = os.path.dirname(path)
            if os.path.realpath(folder) == folder:  # a command may have put a link in its place
                with suppress(OSError):
                    os.unlink(path)

    def check_out_submodules(self) -> None:
        """Check out each submodule from its clone in the user's or the agent's checkout, without using the network."""
        if not os.path.lexists(f"{self.path}/.gitmodules"):
            return
        tree = self.read_git_output("write-tree")
        for path, name in inspection.read_submodule_names(self.path, tree).items():
            commit = self._list_submodule_commits().get(path)
            if not commit:
                continue
            for checkout in (self.plan.checkout, self.plan.source.path):
                clone = inspection.find_submodule_clone(checkout, path, name)
                places = (f"--git-dir={clone}", f"--work-tree={clone}")
                if clone and runner.run_git(checkout, *places, "cat-file", "-e", commit).ok:
                    delete_path(f"{self.path}/{path}")
                    delete_path(f"{self._git_folder}/modules/{name}")
                    settings = ["protocol.file.allow=always", f"submodule.{name}.url={clone}"]
                    # `git clone` looks for the git folder in `safe.directory`, where the user names the checkout.
                    if ask_for_git_folder(f"{checkout}/{path}") == os.path.realpath(clone):
                        settings.append(f"safe.directory={clone}")
                    options = [word for setting in settings for word in ("-c", setting)]
                    update = ("submodule", "--quiet", "update", "--init", "--checkout", "--no-recommend-shallow")
                    self.run_git_without_hooks(*options, *update, "--", f":(literal){path}")
                    self.run_git_without_hooks("submodule", "--quiet", "sync", "--", f":(literal){path}")
                    break

    def copy_objects_to_repository(self, commit: str) -> None:
        """Copy the git objects that the scratch repository created for `commit` into the user's repository."""
        wanted = f"{commit}\n^{self.plan.commits.start}\n^{self.plan.source.head}\n".encode()
        args = (*self._build_git_location_options(), "pack-objects", "--revs", "--local", "--stdout", "--quiet")
        pack = runner.run_git(self.path, *args, stdin_data=wanted, timeout=runner.WRITE_TIMEOUT_S)
        if not pack.ok:
            raise RefusedError(pack.error)
        runner.read_git(self.plan.source.path, "unpack-objects", "-q", stdin_data=pack.out)

    def _build_git_location_options(self) -> tuple[str, str]:
        """Return the `--git-dir` and `--work-tree` options, so that git never falls back to a user's repository."""
        return f"--git-dir={self._git_folder}", f"--work-tree={self.path}"

    def _list_submodule_commits(self) -> dict[str, str]:
        entries = self.read_git_output("ls-files", "--stage", "-z").split("\0")
        return {
            entry.partition("\t")[2]: entry.split()[1]
            for entry in entries
            if entry.startswith(inspection.SUBMODULE_MODE)
        }

    def _empty_submodule_folders(self) -> None:
        for path in self._list_submodule_commits():
            folder = f"{self.path}/{path}"
            if os.path.realpath(folder) == folder and os.path.isdir(folder):
                delete_path(folder)
                os.mkdir(folder)

    def _recreate_git_folder(self) -> None:
        """Write the scratch git folder anew, which also ends any merge or rebase that was left unfinished in it."""
        plan = self.plan
        folder = self._git_folder
        if os.path.realpath(self.path) != self.path:
            raise RefusedError(f"{self.path} is a symbolic link")
        if not os.path.isdir(self.path):
            side_folders.delete_orphans(side_folders.SCRATCH)
            delete_path(self._parent)
            side_folders.create(side_folders.SCRATCH, plan.common)
            paths.make_folder(self._context.home.disk, self.path)
        os.makedirs(f"{folder}/objects/info", exist_ok=True)
        for name in set(os.listdir(folder)) - _KEPT_GIT_FILES:
            delete_path(f"{folder}/{name}")
        os.makedirs(f"{folder}/refs/heads")
        objects = f"{plan.common}/objects"
        if "\n" in objects:
            objects = _quote_config_value(objects)
        _write_file(f"{folder}/objects/info/alternates", f"{objects}\n")
        self._write_head(plan.target)
        _write_file(f"{folder}/packed-refs", self._format_packed_refs())
        if plan.uses_rerere:
            os.makedirs(f"{plan.common}/rr-cache", exist_ok=True)
        os.mkdir(f"{folder}/info")
        for name in _SHARED_GIT_FILES:
            if os.path.exists(f"{plan.common}/{name}"):
                os.symlink(f"{plan.common}/{name}", f"{folder}/{name}")
        if self._sparse_patterns:
            _write_file(f"{folder}/{PATTERNS_FILE}", self._sparse_patterns)
        with suppress(FileNotFoundError), open(f"{plan.common}/shallow", encoding="ascii") as shallow:
            _write_file(f"{folder}/shallow", shallow.read())
        delete_path(f"{self.path}/.git")
        _write_file(f"{self.path}/.git", f"gitdir: {folder}\n")
        self._write_config([])
        missing = self._list_missing_config_files()
        if missing:
            self._write_config(missing)

    def _format_packed_refs(self) -> str:
        plan = self.plan
        listing = runner.read_git(plan.source.path, "for-each-ref", "--format=%(objectname) %(refname)", *_COPIED_REFS)
        refs = {line.partition(" ")[2]: line.partition(" ")[0] for line in listing.split("\n") if line}
        for branch, commit in ((plan.target, plan.commits.start), (plan.source.branch, plan.source.head)):
            refs.pop(f"refs/tags/{branch}", None)  # git would merge the tag in place of the branch
            refs[f"refs/heads/{branch}"] = commit
        return "".join(f"{commit} {name}\n" for name, commit in refs.items())

    def _write_config(self, extra_files: list[str]) -> None:
        """Write the scratch repository's config: the user's files and `extra_files`, followed by our overrides."""
        plan = self.plan
        # As in git, a worktree's own settings come last, and so override the repository's.
        late = [path for path in extra_files if path.endswith("/config.worktree")]
        files = (*(path for path in extra_files if path not in late), f"{plan.common}/config", *late)
        extensions = "".join(
            f"[extensions]\n{key} = {_quote_config_value(value)}\n"
            for key in ("objectformat", "partialclone")
            if (value := plan.config.get(f"extensions.{key}"))
        )
        includes = "\n".join(f"path = {_quote_config_value(path)}" for path in files)
        text = _CONFIG.format(
            version=1 if extensions else 0,
            extensions=extensions,
            includes=includes,
            is_sparse=bool(self._sparse_patterns),
            tree=_quote_config_value(self.path),
        )
        # `core.hooksPath` does not govern these hooks. The wrappers run those that are wanted.
        for name in hooks.list_configured_hook_names(plan.config):
            text += f"[hook {_quote_config_value(name)}]\nenabled = false\n"
        _write_file(f"{self._git_folder}/config", text)

    def _list_missing_config_files(self) -> list[str]:
        """List the git config files that apply in the user's checkout but not in the scratch worktree.

        Such files are selected by the checkout's path, for example with `includeIf "gitdir:..."`.
        """
        plan = self.plan
        if not any(key.startswith(("includeif.gitdir", "extensions.worktreeconfig")) for key in plan.config):
            return []
        here = _list_config_files(self.path)
        missing = [path for path in _list_config_files(plan.checkout) if path not in here]
        if plan.target_folder:
            return missing
        # The checkout has the settings of another branch.
        by_branch = (path for key, path in plan.config.items() if key.startswith("includeif.onbranch"))
        names = set(map(os.path.basename, by_branch))
        return [path for path in missing if os.path.basename(path) not in names]


def _list_config_files(folder: str) -> list[str]:
    origins = runner.read_git_entries(folder, "config", "-z", "--list", "--show-origin", "--name-only")[::2]
    files = (origin.removeprefix("file:") for origin in dict.fromkeys(origins) if origin.startswith("file:"))
    return [os.path.realpath(os.path.join(folder, path)) for path in files]


def _remove_agent_variables(environ: dict[str, str]) -> dict[str, str]:
    agent_variables = {
        name for agent in catalog.BUILT_IN.values() for name in (*agent.marks, *agent.telltales, agent.session_variable)
    }
    return {
        name: value
        for name, value in environ.items()
        if name not in agent_variables and not name.startswith(_SESSION_PREFIXES)
    }


def _write_file(path: str, text: str) -> None:
    with open(path, "wb") as file:
        file.write(os.fsencode(text))


def _quote_config_value(value: str) -> str:
    return '"' + value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n") + '"'


def read_patterns(git_folder: str) -> str:
    return os.fsdecode(Disk().read_if_exists(f"{git_folder}/{PATTERNS_FILE}") or b"")


def build_patterns(plan: MergePlan, others: Sequence[MergePlan]) -> str:
    """Return the sparse-checkout patterns: the user's, plus the agents' folders and every file that they changed.

    Returns "" for a full checkout. That is used if the user's checkout is full, or if an agent's is and the clone has
    every file.
    """
    own = read_patterns(repos.find_git_folder(plan.checkout)) if plan.is_enabled("core.sparsecheckout") else ""
    if not own:
        return ""
    is_partial = any(key.endswith((".promisor", ".partialclone")) for key in plan.config)
    added: set[str] = set()
    for item in (plan, *others):
        lines = read_patterns(item.work_tree.git_folder).splitlines()
        if not lines and not is_partial:
            return ""
        added |= {line for line in lines if line.startswith("/") and line != "/*" and f"!{line}*/" not in lines}
        names = (*(change.name for change in item.changes), *item.uncommitted_files)
        added |= {"/" + re.sub(r"[][*?\\ ]", r"\\\g<0>", name).replace("\n", "?") for name in names}
    return "\n".join((*own.splitlines(), *sorted(added - set(own.splitlines())), ""))
