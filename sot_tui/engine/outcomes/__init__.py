"""Has each task's work and outcome recorded in its repository."""
