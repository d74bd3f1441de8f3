"""The part of `sot-tui spawn` that plans tasks."""
