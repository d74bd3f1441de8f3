"""Private copies of attached files: `tui/attachments/DIGEST/NAME`.

A file is copied when it is attached, because a screenshot may be gone long before its prompt is delivered. Each machine
that handles the prompt has its own copy. A copy never changes. Beside it, an empty file `.user-ID` names
each agent that got it.
"""

import errno
import os
import re
from binascii import a2b_base64, b2a_base64
from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import NoReturn
lazy import hashlib

from sot_tui.agents.prompts.syntax import FILE, IMAGE, Attachment, format_mention, list_attachments
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.base.task_text import ATTACHMENT_TAG
lazy from sot_tui.base.disk import Disk

ATTACHMENT_BYTES = 10 << 20
ATTACHMENTS_LIMIT = 20
"""Per prompt."""
KEEP_SECS = 7 * 86400
"""How long a copy is kept after its last use. The model may read it again later in the conversation."""
PART_BYTES = 3 << 16
"""Small enough to let other requests through on a slow connection."""
IMAGE_SUFFIXES = (".png", ".jpg", ".jpeg", ".gif", ".webp")

_SIGNATURES = {".png": rb"\x89PNG\r\n", ".jpg": rb"\xff\xd8\xff", ".gif": rb"GIF8[79]a", ".webp": rb"(?s)RIFF....WEBP"}
_NAME_CHARS = 32
_USER_PREFIX = ".user-"
_RELEASED_AT = 0
"""The modification time of a folder whose agents have all been removed."""
_RECALL_FILE = "recent-prompts.json"


class AttachmentPart(Record):
    """A piece of a copy on its way to another machine."""

    tag: str
    offset: int
    data: str
    """Base64."""
    size: int
    """Of the whole file."""


class ExpandedPrompt(Record):
    """A prompt in the form that an agent takes. There is one text before each image, and one after the last."""

    texts: tuple[str, ...]
    images: tuple[str, ...] = ()


def detect_image_suffix(data: bytes) -> str:
    """Return the suffix for an image of a type that the models take, or ""."""
    return next((suffix for suffix, signature in _SIGNATURES.items() if re.match(signature, data)), "")


class AttachmentStore:
    """This machine's copies. Methods block, and raise RefusedError with a message for the user."""

    def __init__(self, disk: Disk, environ: Mapping[str, str]) -> None:
        self._disk = disk
        self._state = paths.tui_state_folder(environ)
        self._folder = f"{self._state}/attachments"

    def get_path(self, attachment: Attachment) -> str:
        return f"{self._folder}/{attachment.digest}/{attachment.name}"

    def add_file(self, path: str) -> Attachment:
        return self.add(os.path.basename(path), self._read(path, path))

    def add(self, name: str, data: bytes) -> Attachment:
        """Store a file's contents. Whether it is an image is decided by the contents, not by the name."""
        if len(data) > ATTACHMENT_BYTES:
            _refuse_size(name)
        stem, suffix = os.path.splitext(name)
        image_suffix = detect_image_suffix(data)
        if suffix.lower() in IMAGE_SUFFIXES and not image_suffix:
            raise RefusedError(f"{name} is not a PNG, JPEG, GIF or WebP image")
        stem = re.sub(r"[^\w.]+", "-", stem)[:_NAME_CHARS].strip("-.") or "file"
        suffix = image_suffix or re.sub(r"[^\w.]", "", suffix)[:10]
        attachment = Attachment(IMAGE if image_suffix else FILE, stem + suffix, _compute_digest(data))
        path = self.get_path(attachment)
        try:
            paths.make_folder(self._disk, os.path.dirname(path))
            self._disk.write_atomically(path, data)
        except OSError as error:
            raise RefusedError(f"{name} could not be copied: {error.strerror}") from error
        return attachment

    def list_missing(self, text: str) -> list[Attachment]:
        attachments = list_attachments(text)
        if len(attachments) > ATTACHMENTS_LIMIT:
            raise RefusedError(f"a prompt has up to {ATTACHMENTS_LIMIT} attachments")
        return [attachment for attachment in attachments if not os.path.isfile(self.get_path(attachment))]

    def require_copies(self, text: str) -> None:
        """Refuse a text whose attachments are not all here, and count those that are as used."""
        missing = self.list_missing(text)
        if missing:
            raise RefusedError(f"the copy of {missing[0].name} is missing; attach it again")
        # `remove_unused` takes the folder's modification time as the last use.
        for attachment in list_attachments(text):
            with suppress(OSError):
                os.utime(os.path.dirname(self.get_path(attachment)))

    def expand(self, text: str, *, images: bool = False, mentions: bool = False) -> ExpandedPrompt:
        """Replace each tag with its copy's path, unless the agent takes it as one of its `images` or `mentions`."""
        texts = [""]
        image_paths = []
        position = 0
        for match in ATTACHMENT_TAG.finditer(text):
            attachment = Attachment(*match.groups())
            path = self.get_path(attachment)
            texts[-1] += text[position : match.start()]
            position = match.end()
            if images and attachment.kind == IMAGE:
                image_paths.append(path)
                texts.append("")
            else:
                # The path must not run into the words around it.
                before = " " if texts[-1][-1:].strip() else ""
                after = " " if text[position : position + 1].strip() else ""
                texts[-1] += before + (format_mention(path) if mentions else path) + after
        texts[-1] += text[position:]
        return ExpandedPrompt(tuple(texts), tuple(image_paths))

    # -- other machines ----------------------------------------------------------------------------------------------

    def split_for_upload(self, text: str, wanted_tags: Collection[str]) -> list[AttachmentPart]:
        """Return the pieces of the attachments that another machine lacks. It gets none that `text` does not name."""
        parts = []
        for attachment in list_attachments(text):
            if attachment.tag in wanted_tags:
                self.require_copies(attachment.tag)
                data = self._read(self.get_path(attachment), attachment.name)
                # An empty file still needs one piece.
                for offset in range(0, len(data) or 1, PART_BYTES):
                    piece = b2a_base64(data[offset : offset + PART_BYTES], newline=False).decode()
                    parts.append(AttachmentPart(attachment.tag, offset, piece, len(data)))
        return parts

    def receive(self, part: AttachmentPart) -> None:
        """Store one piece. The last makes the copy appear, if its digest is right. Call this from one thread."""
        match = ATTACHMENT_TAG.fullmatch(part.tag)
        try:
            data = a2b_base64(part.data, strict_mode=True)
        except ValueError as error:
            raise RefusedError("the attachment is not in base64") from error
        if not match or not 0 <= part.offset <= part.size - len(data):
            raise RefusedError("that is no piece of an attachment")
        attachment = Attachment(*match.groups())
        if part.size > ATTACHMENT_BYTES:
            _refuse_size(attachment.name)
        try:
            if not self._disk.exists(self.get_path(attachment)):  # two senders may upload the same file at once
                self._write_piece(attachment, part, data)
        except OSError as error:
            raise RefusedError(f"{attachment.name} could not be copied: {error.strerror}") from error

    def _write_piece(self, attachment: Attachment, part: AttachmentPart, data: bytes) -> None:
        disk = self._disk
        path = self.get_path(attachment)
        partial = f"{path}~"
        paths.make_folder(disk, os.path.dirname(path))
        with disk.opened(partial, os.O_WRONLY | os.O_CREAT) as descriptor:
            os.lseek(descriptor, part.offset, os.SEEK_SET)
            disk.write(descriptor, data)
            if part.offset + len(data) < part.size:
                return
            disk.flush(descriptor)
        if _compute_digest(disk.read(partial)) != attachment.digest:
            disk.unlink(partial)
            raise RefusedError(f"{attachment.name} was damaged on its way; send it again")
        disk.rename(partial, path)

    # -- cleaning up -------------------------------------------------------------------------------------------------

    def record_user(self, text: str, user: str) -> None:
        """Note that an agent has got the attachments of `text`. `user` is its terminal's id, or "" if it has none."""
        for attachment in list_attachments(text):
            marker = f"{self._folder}/{attachment.digest}/{_USER_PREFIX}{user}"
            with suppress(OSError):  # the copy then goes when it is old
                os.close(self._disk.open(marker, os.O_WRONLY | os.O_CREAT))

    def release(self, row: str) -> None:
        """Let `remove_unused` take the copies that only the agent of this removed terminal has got. Raises OSError."""
        for digest in self._disk.listdir(self._folder) if os.path.isdir(self._folder) else ():
            folder = f"{self._folder}/{digest}"
            with suppress(FileNotFoundError, NotADirectoryError):
                self._disk.unlink(f"{folder}/{_USER_PREFIX}{row}")
                if not any(name.startswith(_USER_PREFIX) for name in self._disk.listdir(folder)):
                    os.utime(folder, (_RELEASED_AT, _RELEASED_AT))

    def remove_unused(self, now: float) -> None:
        """Delete the old copies that no queue, draft or other stored text names. If one is unreadable, delete none."""
        disk = self._disk
        with suppress(OSError):
            digests = (name for name in disk.listdir(self._folder) if re.fullmatch("[0-9a-f]+", name))
            used_at = {name: disk.stat(f"{self._folder}/{name}").st_mtime for name in digests}
            unused = {name for name in used_at if used_at[name] < now - KEEP_SECS}
            if not unused:
                return
            released = {name for name in unused if used_at[name] == _RELEASED_AT}
            for path in self._list_stored_files(self._state, depth=2):
                stored = disk.read(path)
                named = {digest for digest in unused if digest.encode() in stored}
                # A sent prompt that can be recalled does not keep a removed agent's files.
                unused -= named - released if path.endswith(f"/{_RECALL_FILE}") else named
            for digest in unused:
                for name in disk.listdir(f"{self._folder}/{digest}"):
                    disk.unlink(f"{self._folder}/{digest}/{name}")
                disk.rmdir(f"{self._folder}/{digest}")

    def _list_stored_files(self, folder: str, depth: int) -> list[str]:
        files = []
        for name in self._disk.listdir(folder):
            path = f"{folder}/{name}"
            if not os.path.isdir(path):
                if ".json" in name:
                    files.append(path)
            elif depth and path != self._folder:
                files += self._list_stored_files(path, depth - 1)
        return files

    def _read(self, path: str, name: str) -> bytes:
        try:
            return self._disk.read_with_size_limit(path, ATTACHMENT_BYTES)
        except OSError as error:
            if error.errno == errno.EFBIG:
                _refuse_size(name)
            raise RefusedError(f"{name} could not be read: {error.strerror}") from error


def _refuse_size(name: str) -> NoReturn:
    raise RefusedError(f"{name} is larger than {ATTACHMENT_BYTES >> 20} MiB, the limit for an attachment")


def _compute_digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:12]
