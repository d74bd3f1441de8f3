"""A combined pull request: a landing that is pushed to a branch of its own, on any forge, and followed from there."""
