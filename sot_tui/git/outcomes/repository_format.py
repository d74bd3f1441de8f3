"""The format of a repository's records: `sot-tui/format.json` in its git folder, which `migrations/` writes."""

from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.base.json_file import JsonFile, NewerFormatError, require_supported_format

FORMAT = 62
"""The number of the last step that a repository gets."""
_MAX_FILE_BYTES = 1 << 16


def get_path(common: str) -> str:
    return f"{common}/sot-tui/format.json"


def require_known_format(common: str) -> None:
    """Raise UnreadableError if a newer sot-tui, which shares the repository, has converted its records."""
    fields = JsonFile(Disk(), get_path(common), _MAX_FILE_BYTES, is_versioned=False).read_fields_or_empty()
    try:
        require_supported_format(fields, FORMAT)
    except NewerFormatError as error:
        raise UnreadableError(f"{common}/sot-tui is left alone: {error.strerror}") from error
