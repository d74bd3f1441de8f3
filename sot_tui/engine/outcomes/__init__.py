"""Has each task's work and outcome recorded in its repository, and takes over what earlier releases knew."""
