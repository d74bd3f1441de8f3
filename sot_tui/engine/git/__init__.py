"""The git status of agents' folders. `reviewer_worker` belongs to `engine/reviews/`, but keeps its released path."""
