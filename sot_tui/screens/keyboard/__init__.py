"""Makes keys mean the same on every keyboard layout, in every encoding that terminals use."""
