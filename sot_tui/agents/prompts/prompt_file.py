"""Reads a prompt or a list of tasks from a file, or from standard input for `-`."""

from sot_tui.base import text_encoding
from sot_tui.base.errors import RefusedError

_MAX_FILE_BYTES = 1 << 20


def read_prompt_file(path: str) -> str:
    try:
        is_stdin = path == "-"
        with open(0 if is_stdin else path, "rb", closefd=not is_stdin) as file:
            data = file.read(_MAX_FILE_BYTES + 1)
        if len(data) > _MAX_FILE_BYTES:
            raise RefusedError(f"{path} is too large for a prompt; name the file in the prompt instead")
        return text_encoding.decode_text(data)
    except OSError as error:
        raise RefusedError(f"{path} could not be read: {error.strerror}") from error
    except ValueError as error:
        raise RefusedError(f"{path}: {error}") from error
