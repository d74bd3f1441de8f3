"""Labels the merge dialog's buttons with what they would do now. No I/O."""

from sot_tui.screens.merges.model import GO_ON, MergeDialogModel
lazy from sot_tui.engine.client import MergeOutputTail
lazy from sot_tui.screens.merges.way_on import WayOn


def label_buttons(model: MergeDialogModel, output: MergeOutputTail, way_on: WayOn | None) -> dict[str, str]:
    """Return the labels by the name of each button's action. `output` is that of the last attempt, if it failed."""
    has_conflicts = any(merge.description.has_conflicts for merge in model.planned_merges)
    if has_conflicts:
        request = "resolve"
    elif output.fix_prompt:
        request = "fix"
    else:
        request = "commit"
    has_failed = request == "fix" or output.is_project_at_fault
    confirm_label = model.confirm_label
    if not model.has_commits:
        confirm_label = "Clean up"
    elif has_failed and confirm_label != GO_ON:
        confirm_label = "Retry"  # "Merge" would suggest that the failed check can be skipped
    return {
        "confirm": confirm_label,
        "reply": way_on.label if way_on else f"Ask it to {request}",
        "background": "Run in background",
    }
