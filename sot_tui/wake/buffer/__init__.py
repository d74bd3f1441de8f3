"""The terminal emulator's screen and scrollback, and what output and resizes do to them."""
