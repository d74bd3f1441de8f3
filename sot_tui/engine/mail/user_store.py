"""Stores the dashboard's per-user state: which messages were opened, drafts, and temporary editor files.

Everything is under `tui/` in sot-tui's state folder, with a subfolder for each mail folder. Nothing is written to a
mail folder itself. Folders have mode 0700, files 0600. Each draft is one file, replaced atomically, so that two
dashboards do not overwrite each other's drafts.

An opened message is recorded by line number and hash, so a new or truncated inbox never shows a different message as
opened. If that record is lost, the message only looks new again.
"""

import json
import os
import threading
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from sot_tui.base import json_file, paths
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import UnreadableError
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.engine.client import EditorTempFile, InboxMessage, MessageBody, MessageKind, SavedDraft, SavedDraftList
from sot_tui.fleet import former_names, opened_mail, unopened_mail
from sot_tui.fleet.opened_mail import OpenedMark
from sot_tui.fleet.unopened_mail import UnopenedMessage
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.core import EngineCore

MARKS_LIMIT = 20_000
"""How many of the newest opened marks are kept; about a mebibyte. Older ones stay until the cursor has passed them."""
DRAFT_CHARS = 1_000_000
"""The longest draft that can be saved. Longer text belongs in a file that a session can read."""
DRAFTS_LIMIT = 500
"""The most drafts that are loaded; a user normally has a few."""
EDITOR_FILE_BYTES = 1 << 22
"""The largest file that is read back from an editor."""
_FILE_BYTES = 1 << 23
"""The most bytes read from a state file. One character of a draft can take six bytes."""
_EDITOR_FILE_NAME = "message.txt"


class UserMailStore:
    """Stores the user's drafts, which messages they have opened, and temporary files for an external editor.

    Methods block, and may be called from any thread.

    The store caches two records, both guarded by one lock. *Marks* identify the messages that the user has opened, each
    as (inbox, line number, hash). *Unopened* messages have appeared in a list but have not been opened. Drafts are not
    cached. A draft's `slot` is the key under which it is stored.
    """

    def __init__(self, home: CommHome, own_state: str) -> None:
        self._home = home
        self._disk = home.disk
        self._base = own_state
        self.folder = opened_mail.user_mail_folder(home, own_state)
        self._lock = threading.Lock()
        self._marks: dict[OpenedMark, None] | None = None
        """The marks, oldest first, as an ordered set; None until their file has been read."""
        self._marks_signature: tuple[int, ...] = ()
        self._marks_at_rewrite = 0
        self._marks_by_inbox: dict[str, frozenset[OpenedMark]] = {}
        """The results of `list_opened_marks`, which is called at every tick."""
        self._unopened: dict[str, dict[tuple[int, str], UnopenedMessage]] | None = None
        self._unopened_signature: tuple[int, ...] = ()
        self._swept = False
        """Whether the editor files of exited dashboards have been deleted yet."""
        self.read_only = False
        """If set, nothing is written, not even for cleanup."""

    def migrate_from_old_paths(self) -> None:
        """Move drafts and opened-message marks here from where they were stored before the message folder moved.

        Raises OSError, in which case the remaining files stay where they are.
        """
        for folder, old in former_names.find_dashboard_state_folders(self._home, self._base).items():
            if folder == self.folder or not former_names.resolves_to_current_mail_folder(self._home, self._base, old):
                continue
            self._make_folder(f"{self.folder}/drafts")
            names = self._disk.listdir(f"{folder}/drafts") if self._disk.exists(f"{folder}/drafts") else []
            for name in names:
                draft = self._read_draft(f"{folder}/drafts/{name}")
                if isinstance(draft, SavedDraft):
                    while self._disk.exists(self._draft_path(draft.slot)):  # keep both drafts, as with two windows
                        draft = draft.replace(slot=f"{draft.slot}#")
                    self._write_draft(draft)
                    # The copy must be on disk before the original is deleted.
                    self._disk.flush_folder(f"{self.folder}/drafts")
                    self._disk.unlink(f"{folder}/drafts/{name}")
            marks = opened_mail.read_marks_file(self._home, folder)
            if marks:
                with self._lock:
                    self._append_to_file(f"{self.folder}/opened", f"\n{marks}\n")
                    self._marks = None
                self._disk.unlink(f"{folder}/opened")

    # -- opened messages -----------------------------------------------------------------------------------------------

    def is_message_opened(self, inbox: str, line: int, mark: str) -> bool:
        with self._lock:
            return (inbox, line, mark) in self._load_opened_message_keys()

    def list_opened_marks(self, inbox: str) -> frozenset[OpenedMark]:
        """Return the marks of one inbox, with those that another process has stored meanwhile."""
        with self._lock:
            self._forget_marks_if_file_changed()
            if inbox not in self._marks_by_inbox:
                marks = self._load_opened_message_keys()
                self._marks_by_inbox[inbox] = frozenset(mark for mark in marks if mark.inbox == inbox)
            return self._marks_by_inbox[inbox]

    def mark_message_opened(self, message: InboxMessage) -> str:
        return self.mark_messages_opened(message.inbox, [message])

    def mark_messages_opened(self, inbox: str, messages: Iterable[InboxMessage]) -> str:
        """Mark those of the messages that are in `inbox`; return the error, if any.

        The marks are kept in memory even if saving fails.
        """
        opened = [UnopenedMessage(item.line, item.mark, item.at) for item in messages if item.inbox == inbox]
        keys = (OpenedMark(inbox, item.line, item.mark) for item in opened)
        with self._lock:
            self._forget_marks_if_file_changed()
            marks = self._load_opened_message_keys()
            self._update_unopened_messages(inbox, added=(), removed=opened)
            added = dict.fromkeys(key for key in keys if key.is_well_formed and key not in marks)
            if not added:
                return ""
            marks.update(added)
            self._marks_by_inbox.clear()
            try:
                self._make_folder(self.folder)
                self._append_to_file(f"{self.folder}/opened", "".join(key.format() for key in added))
                # Twice the limit, so that the file is rewritten only rarely.
                if len(marks) > 2 * max(MARKS_LIMIT, self._marks_at_rewrite):
                    self._write_opened_message_keys(marks)
            except OSError as error:
                return f"that this message was opened could not be kept: {error.strerror}"
            self._marks_signature = self._read_marks_signature()
        return ""

    def _forget_marks_if_file_changed(self) -> None:
        signature = self._read_marks_signature()
        if signature != self._marks_signature:
            self._marks = None
            self._marks_by_inbox.clear()
            self._marks_signature = signature

    def _read_marks_signature(self) -> tuple[int, ...]:
        return self._read_file_inode_size_and_mtime(f"{self.folder}/opened")

    # -- messages to the user that were listed but not opened ----------------------------------------------------------

    def get_unopened_messages(self, handle: str) -> tuple[UnopenedMessage, ...]:
        """Return an address's messages that the user has seen in a list but not opened, in inbox order."""
        with self._lock:
            return tuple(self._load_unopened_messages().get(handle, {}).values())

    def get_all_unopened_messages(self) -> dict[str, tuple[UnopenedMessage, ...]]:
        """Return the messages that the user has seen in a list but not opened, by recipient address."""
        with self._lock:
            return {handle: tuple(messages.values()) for handle, messages in self._load_unopened_messages().items()}

    def add_unopened_messages(self, handle: str, messages: Iterable[InboxMessage]) -> str:
        """Record messages that were just shown in a list as unopened. Return the error, if any.

        Messages that are not addressed to the user, or that were opened before, are skipped.
        """
        with self._lock:
            marks = self._load_opened_message_keys()
            added = [
                UnopenedMessage(message.line, message.mark, message.at)
                for message in messages
                if message.kind is MessageKind.DIRECTED and (message.inbox, message.line, message.mark) not in marks
            ]
            return self._update_unopened_messages(handle, added, removed=())

    def remove_unopened_messages(self, handle: str, removed: Iterable[UnopenedMessage]) -> str:
        """Clear the "not yet opened" flag of these messages. Return an error message, or "" on success.

        Use it for messages that are no longer in the inbox, or that are already counted as unread.
        """
        with self._lock:
            return self._update_unopened_messages(handle, added=(), removed=removed)

    def _update_unopened_messages(
        self, handle: str, added: Iterable[UnopenedMessage], removed: Iterable[UnopenedMessage]
    ) -> str:
        """Update and save the list of unopened messages for one recipient.

        The change is kept in memory even if saving fails.
        """
        by_handle = self._load_unopened_messages()
        previous = by_handle.get(handle, {})
        updated = previous | {(message.line, message.mark): message for message in added}
        for message in removed:
            updated.pop((message.line, message.mark), None)
        if updated.keys() == previous.keys():
            return ""
        by_handle[handle] = dict(sorted(updated.items()))
        try:
            unopened_mail.write_unopened_messages(
                self._home, self._base, {name: list(messages.values()) for name, messages in by_handle.items()}
            )
        except UnreadableError as error:
            return f"which messages you have not opened could not be kept: {error.message}"
        finally:
            self._unopened_signature = self._read_file_inode_size_and_mtime(f"{self._base}/{unopened_mail.FILE}")
        return ""

    def _load_unopened_messages(self) -> dict[str, dict[tuple[int, str], UnopenedMessage]]:
        """Return the unopened messages, reloading the file if another dashboard has changed it."""
        signature = self._read_file_inode_size_and_mtime(f"{self._base}/{unopened_mail.FILE}")
        if self._unopened is None or signature != self._unopened_signature:
            stored = unopened_mail.read_unopened_messages(self._home, self._base)
            self._unopened = {name: {(row.line, row.mark): row for row in rows} for name, rows in stored.items()}
            self._unopened_signature = signature
        return self._unopened

    def _read_file_inode_size_and_mtime(self, path: str) -> tuple[int, ...]:
        try:
            file_stat = self._disk.stat(path)
        except OSError:
            return ()
        return (file_stat.st_ino, file_stat.st_size, file_stat.st_mtime_ns)

    def _load_opened_message_keys(self) -> dict[OpenedMark, None]:
        if self._marks is None:
            text = opened_mail.read_marks_file(self._home, self.folder)
            keys = list(opened_mail.parse_marks(text))
            self._marks = dict.fromkeys(keys)
            # Only once: if nothing can be dropped, two processes would answer each other's rewrites without end.
            has_too_many = len(keys) > MARKS_LIMIT and not self._marks_at_rewrite
            needs_rewrite = has_too_many or (text and not text.endswith("\n"))
            if needs_rewrite and not self.read_only:
                with suppress(OSError):  # too many marks, or an incomplete last line: retried at the next start
                    self._write_opened_message_keys(self._marks)
        return self._marks

    def _write_opened_message_keys(self, marks: dict[OpenedMark, None]) -> None:
        for old in opened_mail.select_dispensable(self._home, list(marks)[:-MARKS_LIMIT]):
            del marks[old]
        self._marks_at_rewrite = len(marks)
        self._disk.write_atomically(f"{self.folder}/opened", "".join(key.format() for key in marks).encode())
        self._marks_signature = self._read_marks_signature()

    # -- drafts --------------------------------------------------------------------------------------------------------

    def load_drafts(self) -> SavedDraftList:
        """Return all saved drafts, oldest first. A file that is not a valid draft is reported and left alone."""
        folder = f"{self.folder}/drafts"
        try:
            names = sorted(name for name in self._disk.listdir(folder) if name.endswith(".json"))
        except FileNotFoundError:
            return SavedDraftList()
        except OSError as error:
            return SavedDraftList(errors=(f"the drafts in {folder} could not be read: {error.strerror}",))
        loaded: list[SavedDraft] = []
        errors: list[str] = []
        for name in names[:DRAFTS_LIMIT]:
            draft = self._read_draft(f"{folder}/{name}")
            if isinstance(draft, str):
                errors.append(draft)
            else:
                loaded.append(draft)
        if len(names) > DRAFTS_LIMIT:
            errors.append(f"{folder} holds {len(names)} drafts; {DRAFTS_LIMIT} of them are shown")
        return SavedDraftList(tuple(sorted(loaded, key=lambda draft: (draft.at, draft.slot))), tuple(errors))

    def save_draft(self, draft: SavedDraft) -> str:
        """Save a draft, replacing any earlier one with the same key. Return an error message, or "" on success."""
        if len(draft.text) > DRAFT_CHARS:
            return f"this draft is not kept: it is longer than {DRAFT_CHARS} characters"
        try:
            self._make_folder(f"{self.folder}/drafts")
            self._write_draft(draft.replace(at=format_timestamp(self._home.clock.now())))
        except OSError as error:
            return f"this draft could not be kept ({error.strerror}); it is lost when the dashboard closes"
        return ""

    def delete_draft(self, slot: str) -> str:
        """Delete the draft that is stored under a key. Return an error message, or "" on success."""
        try:
            json_file.JsonFile(self._disk, self._draft_path(slot)).raise_if_newer_format()
            self._disk.unlink(self._draft_path(slot))
        except FileNotFoundError:
            return ""
        except OSError as error:
            return f"the draft could not be removed ({error.strerror}); it will be there at the next start"
        return ""

    def _read_draft(self, path: str) -> SavedDraft | str:
        """Read a saved draft from its file. Return the draft, or an error message."""
        try:
            return json_file.JsonFile(self._disk, path, _FILE_BYTES).read(_parse_draft)
        except json_file.NewerFormatError as error:
            return f"{path} is left alone: {error.strerror}"
        except OSError:
            return f"{path} holds no draft that could be read; it is left alone"

    def _write_draft(self, draft: SavedDraft) -> None:
        path = self._draft_path(draft.slot)
        json_file.JsonFile(self._disk, path).raise_if_newer_format()
        self._disk.write_atomically(path, json.dumps(json_file.add_format_version(encode_value(draft))).encode("ascii"))

    def _draft_path(self, slot: str) -> str:
        return f"{self.folder}/drafts/{opened_mail.name_state_file(slot)}.json"

    # -- editor files --------------------------------------------------------------------------------------------------

    def create_editor_file(self, data: bytes) -> EditorTempFile:
        """Write text to a private file, for the user to edit in an external editor.

        The file gets its own folder, so that the editor's swap and backup files are removed with it.
        """
        editor_folder = f"{self.folder}/sheets"
        try:
            self._make_folder(editor_folder)
            self._remove_orphaned_editor_files(editor_folder)
            folder = f"{editor_folder}/{self._home.procs.pid()}-{self._home.procs.next_temp_file_number()}"
            self._disk.mkdir(folder)
            self._disk.write_new_file(f"{folder}/{_EDITOR_FILE_NAME}", data)
        except OSError as error:
            return EditorTempFile(error=f"there is no file to open an editor with: {error.strerror}")
        return EditorTempFile(f"{folder}/{_EDITOR_FILE_NAME}")

    def read_and_remove_editor_file(self, editor_file: EditorTempFile) -> MessageBody:
        """Return the text that an editor saved, and remove the file. A file that cannot be read back is kept."""
        path = os.path.normpath(editor_file.path)
        editor_folder = os.path.normpath(f"{self.folder}/sheets")
        if path != editor_file.path or os.path.dirname(os.path.dirname(path)) != editor_folder:
            # The path may come from another process, and its folder is about to be removed.
            return MessageBody(error=f"this is no sheet of this engine: {editor_file.path}")
        try:
            data = self._read_first_bytes(editor_file.path, EDITOR_FILE_BYTES + 1)
        except OSError as error:
            return MessageBody(error=f"what the editor wrote could not be read ({error.strerror}): {editor_file.path}")
        if len(data) > EDITOR_FILE_BYTES:
            return MessageBody(
                error=f"what the editor wrote is longer than {EDITOR_FILE_BYTES} bytes; it stays in {editor_file.path}"
            )
        self._remove_folder(os.path.dirname(editor_file.path))
        text = data.decode("utf-8", "replace").replace("\r\n", "\n").removesuffix("\n")
        return MessageBody(text, len(text))

    def _remove_orphaned_editor_files(self, editor_folder: str) -> None:
        """Delete the temporary files that exited dashboards made for an external editor. Later calls do nothing."""
        if self._swept:
            return
        self._swept = True
        for name in self._disk.listdir(editor_folder):
            pid = name.partition("-")[0]
            if pid.isdecimal() and self._home.procs.read_process_start_time(int(pid)) is None:
                self._remove_folder(f"{editor_folder}/{name}")

    def _remove_folder(self, folder: str) -> None:
        with suppress(OSError):  # if the editor created a subfolder, the folder stays, still private
            for name in self._disk.listdir(folder):
                self._disk.unlink(f"{folder}/{name}")
            self._disk.rmdir(folder)

    # -- files ---------------------------------------------------------------------------------------------------------

    def _make_folder(self, path: str) -> None:
        """Create a folder and its parents, each with mode 0700."""
        try:
            self._disk.mkdir(path)
        except FileExistsError:
            return
        except FileNotFoundError:
            self._make_folder(os.path.dirname(path))
            with suppress(FileExistsError):  # another dashboard created it first
                self._disk.mkdir(path)
        # The folder's name is a hash, so this file records which mail folder it belongs to.
        if path == self.folder:
            self._disk.write_atomically(
                f"{self.folder}/{former_names.HOME_FILE}", f"{self._home.path}\n".encode(errors="surrogateescape")
            )

    def _read_first_bytes(self, path: str, count: int) -> bytes:
        with self._disk.opened(path, os.O_RDONLY) as descriptor:
            return self._disk.read_at(descriptor, count, 0)

    def _append_to_file(self, path: str, line: str) -> None:
        with self._disk.opened(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND) as descriptor:
            self._disk.write(descriptor, line.encode())


def _parse_draft(fields: dict[str, Any]) -> SavedDraft:
    if not fields.keys() >= {"about", "refused", "left", "at"}:  # they have defaults, but are always written
        raise KeyError
    return decode_stored(SavedDraft, fields)


def open_user_store(core: EngineCore) -> UserMailStore:
    """Make the engine's store. Use it as `core.get(open_user_store)`."""
    return UserMailStore(core.home, paths.tui_state_folder(core.environ))
