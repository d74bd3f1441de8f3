"""The git status of agents' folders. `reviewer_worker` belongs to `engine/reviews/`, but a worker's path stays."""
