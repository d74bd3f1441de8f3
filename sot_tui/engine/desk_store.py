"""Stores the user's window state: which messages were opened, drafts, and temporary editor files.

Everything is private to sot-tui and is stored under the state root, in `tui/`, with one folder per comm home. Nothing
is written to a comm home. Folders are 0700, files 0600. Each draft is one file, replaced atomically, so that two
dashboards do not overwrite each other's drafts. An opened mark identifies a message by line number and hash, so a new
or truncated inbox never shows a different message as opened. A lost mark only makes a message look new again.
"""

from __future__ import annotations

import hashlib
import json
import os
import threading
from contextlib import suppress
from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Any

from sot_tui.base import stored_format
from sot_tui.base.clock import stamp
from sot_tui.base.errors import Unreadable
from sot_tui.base.json_file import JsonFile, expect
from sot_tui.engine.client import Body, Drafts, KeptDraft, Kind, Sheet
from sot_tui.fleet import former_names, unopened_mail
from sot_tui.fleet.unopened_mail import Waits

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.comm.home import Home
    from sot_tui.engine.client import Letter

MARKS_LIMIT = 20_000
"""How many of the newest opened marks are kept; about a mebibyte."""
DRAFT_CHARS = 1_000_000
"""The longest draft that can be saved. Longer text belongs in a file that a session can read."""
DRAFTS_LIMIT = 500
"""The most drafts that are loaded; a user normally has a few."""
SHEET_BYTES = 1 << 22
"""The largest file that is read back from an editor."""
_FILE_BYTES = 1 << 23
"""The most bytes read from a state file. One character of a draft can take six bytes."""
_SHEET = "message.txt"


class DeskStore:
    """The stored window state for one comm home. Methods block, and may be called from any thread."""

    def __init__(self, home: Home, own_state: str) -> None:
        self._home = home
        self._disk = home.disk
        self._base = own_state
        self.folder = f"{own_state}/{_key(home)}"
        self._lock = threading.Lock()
        self._marks: dict[tuple[str, int, str], None] | None = None
        self._waiting: dict[str, dict[tuple[int, str], Waits]] | None = None
        self._waiting_stamp: tuple[int, ...] = ()
        self._swept = False
        self.only_looks = False
        """If set, nothing is written, not even for cleanup."""

    def carry_over(self) -> None:
        """Move in the drafts and opened marks stored under this comm home's earlier paths.

        Raises OSError, in which case the remaining files stay where they are.
        """
        for folder, old in former_names.desks(self._home, self._base).items():
            if folder == self.folder or not former_names.leads_here(self._home, self._base, old):
                continue
            self._make_folder(f"{self.folder}/drafts")
            for name in self._disk.listdir(f"{folder}/drafts") if self._disk.exists(f"{folder}/drafts") else ():
                if isinstance(draft := self._draft_at(f"{folder}/drafts/{name}"), KeptDraft):
                    while self._disk.exists(self._draft_path(draft.slot)):  # keep both drafts, as with two windows
                        draft = replace(draft, slot=f"{draft.slot}#")
                    self._write_draft(draft)
                    self._disk.flush_folder(f"{self.folder}/drafts")
                    self._disk.unlink(f"{folder}/drafts/{name}")
            if marks := self._read(f"{folder}/opened"):
                with self._lock:
                    self._append(f"{self.folder}/opened", f"\n{marks.decode('utf-8', 'replace')}\n")
                    self._marks = None
                self._disk.unlink(f"{folder}/opened")

    # -- opened messages -----------------------------------------------------------------------------------------------

    def is_opened(self, inbox: str, line: int, mark: str) -> bool:
        with self._lock:
            return (inbox, line, mark) in self._loaded_marks()

    def mark_opened(self, message: Letter) -> str:
        """Mark a message as opened; return the error, if any. The mark is kept in memory even if saving fails."""
        key = (message.inbox, message.line, message.mark)
        with self._lock:
            marks = self._loaded_marks()
            if key in marks:
                return ""
            marks[key] = None
            self._change_waiting(message.inbox, (), (Waits(message.line, message.mark, message.at),))
            try:
                self._make_folder(self.folder)
                self._append(f"{self.folder}/opened", _mark_line(key))
                if len(marks) > 2 * MARKS_LIMIT:
                    self._write_marks(marks)
            except OSError as error:
                return f"that this message was opened could not be kept: {error.strerror}"
        return ""

    # -- messages to the user that were listed but not opened ----------------------------------------------------------

    def waiting(self, handle: str) -> tuple[Waits, ...]:
        """Return the messages to a handle that were listed but not opened, in inbox order."""
        with self._lock:
            return tuple(self._loaded_waiting().get(handle, {}).values())

    def all_waiting(self) -> dict[str, tuple[Waits, ...]]:
        """Return the listed but unopened messages of every handle that has any."""
        with self._lock:
            return {handle: tuple(messages.values()) for handle, messages in self._loaded_waiting().items()}

    def let_wait(self, handle: str, messages: Iterable[Letter]) -> str:
        """Record the listed messages that are addressed to the user and not yet opened. Return the error, if any."""
        with self._lock:
            marks = self._loaded_marks()
            added = [
                Waits(message.line, message.mark, message.at)
                for message in messages
                if message.kind is Kind.DIRECTED and (message.inbox, message.line, message.mark) not in marks
            ]
            return self._change_waiting(handle, added, ())

    def let_wait_no_more(self, handle: str, removed: Iterable[Waits]) -> str:
        """Forget unopened messages that have left the inbox, or that the cursor has not passed after all."""
        with self._lock:
            return self._change_waiting(handle, (), removed)

    def _change_waiting(self, handle: str, added: Iterable[Waits], removed: Iterable[Waits]) -> str:
        """Update and save a handle's unopened messages. The change is kept in memory even if saving fails."""
        by_handle = self._loaded_waiting()
        previous = by_handle.get(handle, {})
        updated = previous | {(message.line, message.mark): message for message in added}
        for message in removed:
            updated.pop((message.line, message.mark), None)
        if updated.keys() == previous.keys():
            return ""
        by_handle[handle] = dict(sorted(updated.items()))
        try:
            unopened_mail.write(
                self._home, self._base, {name: list(messages.values()) for name, messages in by_handle.items()}
            )
        except Unreadable as error:
            return f"which messages you have not opened could not be kept: {error.sentence}"
        finally:
            self._waiting_stamp = self._stamp_of(f"{self._base}/{unopened_mail.FILE}")
        return ""

    def _loaded_waiting(self) -> dict[str, dict[tuple[int, str], Waits]]:
        """Return the unopened messages, reloading the file if another dashboard has changed it."""
        signature = self._stamp_of(f"{self._base}/{unopened_mail.FILE}")
        if self._waiting is None or signature != self._waiting_stamp:
            stored = unopened_mail.read(self._home, self._base)
            self._waiting = {name: {(row.line, row.mark): row for row in rows} for name, rows in stored.items()}
            self._waiting_stamp = signature
        return self._waiting

    def _stamp_of(self, path: str) -> tuple[int, ...]:
        try:
            file_stat = self._disk.stat(path)
        except OSError:
            return ()
        return (file_stat.st_ino, file_stat.st_size, file_stat.st_mtime_ns)

    def _loaded_marks(self) -> dict[tuple[str, int, str], None]:
        if self._marks is None:
            data = self._read(f"{self.folder}/opened")
            keys = [key for line in data.decode("utf-8", "replace").split("\n") if (key := _mark_of(line))]
            self._marks = dict.fromkeys(keys)
            needs_rewrite = len(keys) > MARKS_LIMIT or (data and not data.endswith(b"\n"))
            if needs_rewrite and not self.only_looks:
                with suppress(OSError):  # too many marks, or an incomplete last line: retried at the next start
                    self._write_marks(self._marks)
        return self._marks

    def _write_marks(self, marks: dict[tuple[str, int, str], None]) -> None:
        for old in list(marks)[: max(0, len(marks) - MARKS_LIMIT)]:
            del marks[old]
        self._replace(f"{self.folder}/opened", "".join(_mark_line(key) for key in marks).encode())

    # -- drafts --------------------------------------------------------------------------------------------------------

    def drafts(self) -> Drafts:
        """Return all saved drafts, oldest first. A file that is not a valid draft is reported and left alone."""
        folder = f"{self.folder}/drafts"
        try:
            names = sorted(name for name in self._disk.listdir(folder) if name.endswith(".json"))
        except FileNotFoundError:
            return Drafts()
        except OSError as error:
            return Drafts(faults=(f"the drafts in {folder} could not be read: {error.strerror}",))
        loaded: list[KeptDraft] = []
        errors: list[str] = []
        for name in names[:DRAFTS_LIMIT]:
            draft = self._draft_at(f"{folder}/{name}")
            if isinstance(draft, str):
                errors.append(draft)
            else:
                loaded.append(draft)
        if len(names) > DRAFTS_LIMIT:
            errors.append(f"{folder} holds {len(names)} drafts; {DRAFTS_LIMIT} of them are shown")
        return Drafts(tuple(sorted(loaded, key=lambda draft: (draft.at, draft.slot))), tuple(errors))

    def keep(self, draft: KeptDraft) -> str:
        """Save a draft, replacing the one in its slot. Return the error, if any."""
        if len(draft.text) > DRAFT_CHARS:
            return f"this draft is not kept: it is longer than {DRAFT_CHARS} characters"
        try:
            self._make_folder(f"{self.folder}/drafts")
            self._write_draft(replace(draft, at=stamp(self._home.clock.now())))
        except OSError as error:
            return f"this draft could not be kept ({error.strerror}); it is lost when the dashboard closes"
        return ""

    def drop(self, slot: str) -> str:
        """Delete the draft in a slot. Return the error, if any."""
        try:
            JsonFile(self._disk, self._draft_path(slot)).refuse_if_newer()
            self._disk.unlink(self._draft_path(slot))
        except FileNotFoundError:
            return ""
        except OSError as error:
            return f"the draft could not be removed ({error.strerror}); it will be there at the next start"
        return ""

    def _draft_at(self, path: str) -> KeptDraft | str:
        """Return the draft in a file, or an error message."""
        try:
            return JsonFile(self._disk, path, _FILE_BYTES).read(_parse_draft)
        except stored_format.Newer as error:
            return f"{path} is left alone: {error.strerror}"
        except OSError:
            return f"{path} holds no draft that could be read; it is left alone"

    def _write_draft(self, draft: KeptDraft) -> None:
        path = self._draft_path(draft.slot)
        JsonFile(self._disk, path).refuse_if_newer()
        self._replace(path, json.dumps(stored_format.numbered(asdict(draft))).encode("ascii"))

    def _draft_path(self, slot: str) -> str:
        return f"{self.folder}/drafts/{_hash(slot)}.json"

    # -- editor files --------------------------------------------------------------------------------------------------

    def lay_out(self, data: bytes) -> Sheet:
        """Write a private file for an editor.

        It gets its own folder, so that swap and backup files are removed with it.
        """
        editor_folder = f"{self.folder}/sheets"
        try:
            self._make_folder(editor_folder)
            self._sweep(editor_folder)
            folder = f"{editor_folder}/{self._home.procs.pid()}-{self._home.procs.serial()}"
            self._disk.mkdir(folder)
            self._disk.put(f"{folder}/{_SHEET}", data)
        except OSError as error:
            return Sheet(fault=f"there is no file to open an editor with: {error.strerror}")
        return Sheet(f"{folder}/{_SHEET}")

    def take_up(self, editor_file: Sheet) -> Body:
        """Return the text that an editor saved, and remove the file. A file that cannot be read back is kept."""
        path = os.path.normpath(editor_file.path)
        if path != editor_file.path or os.path.dirname(os.path.dirname(path)) != os.path.normpath(
            f"{self.folder}/sheets"
        ):
            # The path may come from another process, and its folder is about to be removed.
            return Body(fault=f"this is no sheet of this engine: {editor_file.path}")
        try:
            data = self._head(editor_file.path, SHEET_BYTES + 1)
        except OSError as error:
            return Body(fault=f"what the editor wrote could not be read ({error.strerror}): {editor_file.path}")
        if len(data) > SHEET_BYTES:
            return Body(
                fault=f"what the editor wrote is longer than {SHEET_BYTES} bytes; it stays in {editor_file.path}"
            )
        self._remove(os.path.dirname(editor_file.path))
        text = data.decode("utf-8", "replace").replace("\r\n", "\n").removesuffix("\n")
        return Body(text, len(text))

    def _sweep(self, editor_folder: str) -> None:
        """Remove the editor files of dashboards that have exited. Runs only once."""
        if self._swept:
            return
        self._swept = True
        for name in self._disk.listdir(editor_folder):
            pid = name.partition("-")[0]
            if pid.isdecimal() and self._home.procs.start_of(int(pid)) is None:
                self._remove(f"{editor_folder}/{name}")

    def _remove(self, folder: str) -> None:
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
        if path == self.folder:
            self._replace(
                f"{self.folder}/{former_names.HOME_FILE}", f"{self._home.path}\n".encode(errors="surrogateescape")
            )

    def _read(self, path: str) -> bytes:
        """Return the contents of a state file, or b"" if it is missing or unreadable."""
        try:
            return self._head(path, _FILE_BYTES)
        except OSError:
            return b""

    def _head(self, path: str, count: int) -> bytes:
        descriptor = self._disk.open(path, os.O_RDONLY)
        try:
            return self._disk.read_at(descriptor, count, 0)
        finally:
            self._disk.close(descriptor)

    def _append(self, path: str, line: str) -> None:
        descriptor = self._disk.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        try:
            self._disk.write(descriptor, line.encode())
        finally:
            self._disk.close(descriptor)

    def _replace(self, path: str, data: bytes) -> None:
        temp_path = f"{path}.{self._home.procs.pid()}.{self._home.procs.serial()}"
        self._disk.replace(temp_path, path, data)


def _key(home: Home) -> str:
    """Return the folder name for a comm home: a hash of its real path, so that symlinks to it share the folder."""
    return _hash(home.disk.real_path(home.path))


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "surrogateescape")).hexdigest()[:16]


def _mark_line(key: tuple[str, int, str]) -> str:
    return f"{key[0]} {key[1]} {key[2]}\n"


def _mark_of(line: str) -> tuple[str, int, str] | None:
    inbox, _, rest = line.partition(" ")
    number, _, mark = rest.partition(" ")
    return (inbox, int(number), mark) if inbox and mark and number.isdecimal() and len(number) < 19 else None


def _parse_draft(fields: dict[str, Any]) -> KeptDraft:
    slot, to, text, about, refused, at = (
        expect(str, fields[key]) for key in ("slot", "to", "text", "about", "refused", "at")
    )
    unreached = tuple(map(str, expect(list, fields["left"])))
    return KeptDraft(slot, to, text, about, refused, fields.get("to_all") is True, unreached, at)
