"""Find direct and indirect import cycles in sot_tui. Imports under `TYPE_CHECKING` do not count.

The modules of `engine/`, `screens/` and `fleet/` must form no cycle even through such imports.
"""

import sys

import grimp


def find_cycles(graph: grimp.ImportGraph, package: str) -> dict[frozenset[str], tuple[str, ...]]:
    """Return the shortest cycle through each import of a package's modules that is part of one."""
    cycles: dict[frozenset[str], tuple[str, ...]] = {}
    for module in sorted(graph.find_descendants(package)):
        for imported in sorted(graph.find_modules_directly_imported_by(module)):
            if return_path := graph.find_shortest_chain(imported, module):
                cycles.setdefault(frozenset(return_path), (module, *return_path))
    return cycles


def main() -> int:
    """Print the cycles. Return 1 if there is any."""
    graph = grimp.build_graph("sot_tui", exclude_type_checking_imports=True, cache_dir=None)
    with_types = grimp.build_graph("sot_tui", cache_dir=None)
    cycles = find_cycles(graph, "sot_tui") | find_cycles(with_types, "sot_tui.screens")
    cycles |= find_cycles(with_types, "sot_tui.fleet") | find_cycles(with_types, "sot_tui.engine")
    for cycle in cycles.values():
        print(" -> ".join(name.removeprefix("sot_tui.") for name in cycle))
    print(f"{len(graph.modules)} modules, {len(cycles)} import cycles")
    return bool(cycles)


if __name__ == "__main__":
    sys.exit(main())
