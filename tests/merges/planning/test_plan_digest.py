"""The digest from which the dialog summarises a plan."""

from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import PreviewMerges
from sot_tui.engine.merges import previews


def list_variants(folder):
    agent = previews.AgentToMerge("a", "a", str(folder))
    (preview,) = previews.preview_merges(get_current_comm_home(), [agent], [], PreviewMerges(()))
    assert preview.descriptions, preview.error
    return preview.descriptions


def test_conflict_in_a_file_named_none_is_not_treated_as_routine(project):
    project.agent("a")
    for folder in (project.tree("a"), project.work):
        (folder / "None").write_text(folder.name)
        project.git("-C", str(folder), "add", "None")
        project.git("-C", str(folder), "commit", "-m", "Add it")
    variant = list_variants(project.tree("a"))[0]
    assert variant.facts.index(("Conflicts", "None")) not in variant.digest.routine
