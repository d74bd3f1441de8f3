"""Everything that is shown, and why: one frozen value and the pure rules about it."""
