"""Creates missing files in the comm home.

If the folder has moved, also recovers data such as drafts that was saved under its old path.
"""

from collections.abc import Callable

from sot_tui.base.errors import UnreadableError
from sot_tui.client import topology
from sot_tui.comm import mounts
from sot_tui.comm.home import ensure_comm_home
from sot_tui.engine.features import add_service
from sot_tui.engine.fleet_events import FleetFieldsUpdated, ServiceFailed
from sot_tui.engine.mail.user_store import open_user_store
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.fleet import former_names, snoozes
lazy from sot_tui.engine.core import EngineCore


class MailFolderInitializer:
    """Keeps the comm home set up. Sets `initialized` after the first attempt, even a failed one."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._home = core.home
        self._environ = core.environ
        self._store = core.get(open_user_store)
        self._initialized = core.home_ready
        self._tick_s = core.options.tick_s

    def recover_after_folder_move(self) -> list[FleetFieldsUpdated | ServiceFailed]:
        """Move drafts, snoozes and unopened-message flags that were saved under the mail folder's old path.

        Return the events to apply, including a warning for any other data left at the old path.
        """
        home = self._home
        environ = self._environ
        now = self._home.clock.now()
        events: list[FleetFieldsUpdated | ServiceFailed] = []
        try:
            leftovers = former_names.find_data_under_old_host_or_path(home, environ, self._core.fleet.host)
            for number, (problem, command) in enumerate(leftovers, 1):
                label = f"{former_names.FINDING_LABEL} {number} (see sot-tui doctor)"
                events.append(ServiceFailed(label, f"{problem}: {command}", now))
            self._store.migrate_from_old_paths()
            if former_names.migrate_snoozes_and_unopened_mail(home, environ):
                events.append(FleetFieldsUpdated({"snoozes": snoozes.read_snoozes(home, environ).by_handle}))
        except OSError as error:
            events.append(
                ServiceFailed(former_names.FINDING_LABEL, f"earlier drafts and marks stay where they are: {error}", now)
            )
        return events

    async def keep_mail_folder_initialized(self, mark_healthy: Callable[[], None]) -> None:
        """Set up the mail folder, and do so again whenever the folder is replaced.

        Setup includes writing the file that says how inboxes are locked, without which mail cannot be delivered. This
        service never recreates a deleted folder. An agent session may do that, but does not write this file.
        """
        while True:
            try:
                error = await self._core.run_in_thread("registry", self._initialize_mail_folder)
            finally:
                self._initialized.set()  # the comm home can be scanned even if this failed
                self._core.rescan_requested.set()
            if error:
                raise UnreadableError(error)
            mark_healthy()
            await self._wait_for_replacement()

    async def _wait_for_replacement(self) -> None:
        """Wait until two polls in a row show the same changed folder.

        One poll is not enough, because a folder that is halfway through its deletion looks like a new one.
        """
        initial = await self._core.run_in_thread("look", self._read_mail_folder_fingerprint)
        previous = initial
        while True:
            await wait_for_next_poll(self._tick_s)
            current = await self._core.run_in_thread("look", self._read_mail_folder_fingerprint)
            if current == previous and current not in {None, initial}:
                return
            previous = current

    def _read_mail_folder_fingerprint(self) -> tuple[int, int, bool] | None:
        """Return a value that changes when the mail folder is replaced, or None if the folder is missing.

        The value is (device, inode, whether the file that says how inboxes are locked exists). The inode alone is not
        enough, because a new folder may reuse the old inode number.
        """
        disk = self._home.disk
        try:
            info = disk.stat_following_links(self._home.path)
        except OSError:
            return None
        try:
            disk.stat(self._home.lock_manager_file_path)
        except OSError:
            return (info.st_dev, info.st_ino, False)
        return (info.st_dev, info.st_ino, True)

    def _initialize_mail_folder(self) -> str:
        try:
            ensure_comm_home(self._home)
        except OSError as error:
            raise UnreadableError(f"the message folder {self._home.path} cannot be used: {error.strerror}") from error
        named_hub = topology.is_hub(self._environ, self._core.fleet.host)
        return mounts.write_lock_manager_file_if_hub(self._home, named_hub=named_hub).error


add_service("home", lambda core, healthy: core.get(MailFolderInitializer).keep_mail_folder_initialized(healthy))
