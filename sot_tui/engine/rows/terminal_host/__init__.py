"""The code that runs inside a capsule, the process that hosts one agent's terminal."""
