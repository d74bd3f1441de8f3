#!/usr/bin/env python3
"""The dashboard as the demo runs it: without its last line, which would say that the agents keep running."""

import io
import sys
from contextlib import redirect_stderr

from sot_tui.cli import dispatch


def main() -> int:
    with redirect_stderr(io.StringIO()) as last_words:  # Textual draws on the original stream
        code = dispatch.main([])
    if code:
        sys.stderr.write(last_words.getvalue())
    return code


if __name__ == "__main__":
    sys.exit(main())
