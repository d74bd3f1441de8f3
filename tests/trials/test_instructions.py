"""A task gets the user's instruction files, or its plan names them."""

from sot_tui.engine.planned.lacking_files import LackingFiles
from sot_tui.git.working_copy import question
from tests.planned.stand_ins import make_repository, make_task

IGNORED = (".claude/rules/tax.md", "CLAUDE.local.md", "api/CLAUDE.local.md")


def test_ignored_instructions_are_proposed_and_named_until_they_are_copied(tmp_path):
    shop = make_repository(tmp_path / "shop", {"api/cart.py": "", ".gitignore": "*.local.md\n.claude\nnode_modules\n"})
    for name in (*IGNORED, "AGENTS.md", "node_modules/left/CLAUDE.local.md", ".claude/settings.local.json"):
        path = tmp_path / "shop" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("Leave the ledger alone.")
    top = str(shop)
    task = make_task(project=top, root=top, base="main")

    def list_lacking():
        warnings = LackingFiles(top, "", [task], {}).list_warnings(are_attached=False)
        return [warning.problem.partition("your instructions in ")[2] for warning in warnings]

    assert list_lacking() == ["AGENTS.md (not committed)", f"{', '.join(IGNORED)} (ignored)"]
    proposed = question.read_question(top).proposed
    assert proposed.copy == " ".join(IGNORED)
    question.save_answer(top, proposed)
    assert list_lacking() == ["AGENTS.md (not committed)"]
