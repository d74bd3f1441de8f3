"""Find direct and indirect import cycles in sot_tui. Lazy imports count too."""

import sys

import grimp


def main() -> int:
    """Print the shortest cycle through each import that is part of one. Return 1 if there is any."""
    graph = grimp.build_graph("sot_tui", cache_dir=None)
    cycles: dict[frozenset[str], tuple[str, ...]] = {}
    for module in sorted(graph.modules):
        for imported in sorted(graph.find_modules_directly_imported_by(module)):
            if return_path := graph.find_shortest_chain(imported, module):
                cycles.setdefault(frozenset(return_path), (module, *return_path))
    for cycle in cycles.values():
        print(" -> ".join(name.removeprefix("sot_tui.") for name in cycle))
    print(f"{len(graph.modules)} modules, {len(cycles)} import cycles")
    return bool(cycles)


if __name__ == "__main__":
    sys.exit(main())
