"""Find files that import each other, directly or round a circle; imports for types alone do not count."""

from __future__ import annotations

import sys

import grimp


def main() -> int:
    """Print the shortest circle through each import that lies on one; the exit code is 1 if there is any."""
    graph = grimp.build_graph("sot_tui", exclude_type_checking_imports=True, cache_dir=None)
    circles = {}
    for module in sorted(graph.modules):
        for imported in sorted(graph.find_modules_directly_imported_by(module)):
            if back := graph.find_shortest_chain(imported, module):
                circles.setdefault(frozenset(back), (module, *back))
    for circle in circles.values():
        print(" -> ".join(name.removeprefix("sot_tui.") for name in circle))
    print(f"{len(graph.modules)} files, {len(circles)} circles")
    return bool(circles)


if __name__ == "__main__":
    sys.exit(main())
