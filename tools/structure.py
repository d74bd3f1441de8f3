"""Measure how scattered the design is: `tools/structure.py [-v] [CHECKOUT]`. With `-v`, list what was counted.

The import figures come from the import graph. The others count known signs in the code, without its comments and
docstrings. Moving such code does not lower them, but renaming it does, so add the new name to its pattern here.
"""

from __future__ import annotations

import argparse
import ast
import re
import sys
from pathlib import Path

import grimp

LOOKUP = r"\b(find_(terminal|session)|collect_agent_state_inputs|get_state\w*|get_agent_work_folder)\([\w.()]*fleet, "
KEY_FORMS = {
    "id": r"\bagent\.id\b|stable_agent_key\(|overview\.identity\(|make_terminal_agent_id\(|key_for_terminal\(",
    "address or else id": r"\b(agent|need)\.handle\b|\.wire_key\b",
    "conversation": r"key_for_external_session\(|agent_key_for_session\(|conversation_key\b",
    "prompt queue": r"get_prompt_queue_key\(|\.queue_key\b",
    "marks": r"find_user_marks_key\(",
    "draft's recipient": r"recipient_for_agent\(",
    "list key with machine": r"\.key_with_machine_prefix\b",
}
KEY_EDGES = (
    r"fleet/(state|prompts|agent_keys|agent_view|roster|labels|session_matching|scan)\.py"
    r"|engine/prompts/|screens/(prompts/|window_state)"
)
"""The files that define the keys, or store sessions, queues, drafts and marks under them."""
TURN_DETECTORS = {
    "the tracker": r"class (StateChangeTracker|TurnTracker)\b",
    "alerts": r"class WaitingAgentDetector\b",
    "pushes": r"(?s)def _should_push_without_hook\b.*session_report\.says",
    "prompt queue": r"\bwas_busy and\b",
    "git status": r"class _AgentFolderAndActivity\b",
    "pull requests": r"def _get_last_pull_request_mention_time\b",
    "unfinished turns": r"def record_turn_start_or_end\b",
    "watched turns": r"class FocusedPaneTurnTracker\b",
    "wait": r"(?s)def check_whether_turn_has_ended\b.*State\.IDLE",
}
"""Each sign is a rule of that place's own for when a turn has ended or a need has settled."""
JOB_FILES = r"engine/(jobs/|merges/|pulls/(?!polling)|(maintenance/)?on_change)"
"""Each of these files that starts tasks of its own is a job runner."""
PROMPT_HANDLERS = r"\b(SendPrompt|StoredPrompt(Queue)?|QueuedPrompt|DeliveryResult)\b|'send_prompt'(?!:)"
"""A file handles a prompt if it builds or reads the command, a queued prompt or the result of a delivery."""
PROMPT_CALLERS = (
    r"\b(PromptSender|send_(prompt\w*|continue|first_task|to_agent)|start_sending_draft|put_task_first)\b"
    r"|\bprompts\.send\(|\bqueue_(first|task_as)_prompt\b"
)
"""Any other file with one of these only gives a sender an agent and a text, or has the command as a key in a table."""


def read_code(path: Path) -> str:
    """Return a module's code without comments, docstrings and line wrapping."""
    tree = ast.parse(path.read_text(encoding="utf-8"))
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            node.value.value = ""
    return ast.unparse(tree)


def measure(checkout: Path) -> dict[str, list[str]]:
    """Return what is counted for each figure."""
    package = checkout / "sot_tui"
    code = {str(path.relative_to(package)): read_code(path) for path in sorted(package.rglob("*.py"))}

    def find_files(pattern: str, skip: str = "$") -> list[str]:
        return [name for name, text in code.items() if not re.match(skip, name) and re.search(pattern, text)]

    def find_signs(signs: dict[str, str], skip: str = "$") -> list[str]:
        return [f"{name}: {' '.join(files)}" for name, sign in signs.items() if (files := find_files(sign, skip))]

    sys.path.insert(0, str(checkout))
    graph = grimp.build_graph("sot_tui", cache_dir=None)
    importers = {
        importer
        for module in graph.find_descendants("sot_tui.agents")
        if re.search("claude|codex", module)
        for importer in graph.find_modules_that_directly_import(module)
        if not importer.startswith("sot_tui.agents.")
    }
    other_keys = "|".join(sign for name, sign in KEY_FORMS.items() if name != "id")
    handlers = find_files(PROMPT_HANDLERS)
    return {
        "look-ups that join an agent again": [name for name, text in code.items() for _ in re.findall(LOOKUP, text)],
        "forms of key outside the edges": find_signs(KEY_FORMS, KEY_EDGES),
        "files outside the edges with another key than the id": find_files(other_keys, KEY_EDGES),
        "detectors of a turn's end or a need": find_signs(TURN_DETECTORS),
        "job runners": [name for name in find_files(r"create_task\(") if re.match(JOB_FILES, name)],
        "upward imports in engine/ (those to cut so that its parts form no cycle, types included)": sorted(
            map(" -> ".join, graph.nominate_cycle_breakers("sot_tui.engine"))
        ),
        "files of screens/ in an import cycle (types and late imports included)": sorted(
            module
            for module in graph.find_descendants("sot_tui.screens")
            if graph.find_upstream_modules(module) & graph.find_downstream_modules(module)
        ),
        "files outside agents/ that import Claude Code's or Codex's modules": sorted(importers),
        "files that handle a prompt on its way": handlers,
        "further files that only ask for a prompt, or name its command": [
            name for name in find_files(PROMPT_CALLERS) if name not in handlers
        ],
    }


def main() -> None:
    """Print the figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checkout", nargs="?", type=Path, default=Path(__file__).parent.parent)
    parser.add_argument("-v", "--verbose", action="store_true")
    args = parser.parse_args()
    if not (args.checkout / "sot_tui").is_dir():
        parser.error(f"{args.checkout} is not a checkout of sot-tui")
    for figure, items in measure(args.checkout.resolve()).items():
        print(f"{len(items):4}  {figure}")
        for item in dict.fromkeys(items) if args.verbose else ():
            print(f"        {item}")


if __name__ == "__main__":
    main()
