"""Fail if a module other than the /proc backend names a path in /proc, or if any module runs `ps`.

Code that reads /proc directly gets no answer on macOS, and tends to take that for an empty one. Ask
`sot_tui/base/processes.py` instead. Docstrings, comments and messages may mention /proc.
"""

import ast
import re
import sys
from pathlib import Path

PACKAGE = Path(__file__).resolve().parents[1] / "sot_tui"
BACKEND = "base/process_backends/procfs.py"
_PROC_PATH = re.compile(r"/+(\./)*proc(/\S*)?")
_PS_PATH = re.compile(r"(/usr)?/bin/ps( .*)?")


def find_violations(source: str) -> list[tuple[int, str]]:
    """Return the line and text of each string that is a path in /proc or starts a `ps` command."""
    violations = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Constant) and isinstance(node.value, str | bytes):
            text = node.value.decode("latin-1") if isinstance(node.value, bytes) else node.value
            if _PROC_PATH.fullmatch(text) or _PS_PATH.fullmatch(text):
                violations.append((node.lineno, text))
        elif isinstance(node, ast.List | ast.Tuple) and re.match(r"[\[(]'ps', '-", ast.unparse(node)):
            violations.append((node.lineno, "ps"))
    return sorted(violations)


def main() -> int:
    errors = [
        f"{path.relative_to(PACKAGE.parent)}:{line}: {text} is not portable; use base/processes.py"
        for path in sorted(PACKAGE.rglob("*.py"))
        if path != PACKAGE / BACKEND
        for line, text in find_violations(path.read_text(encoding="utf-8"))
    ]
    print("\n".join(errors) or f"only {BACKEND} reads /proc")
    return bool(errors)


if __name__ == "__main__":
    sys.exit(main())
