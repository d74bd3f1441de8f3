"""The capsule, which is the process that owns one terminal, and the code that starts it and talks to it."""
