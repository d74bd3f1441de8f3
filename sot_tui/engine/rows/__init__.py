"""Holds only the path by which released daemons start a capsule. The code is in `engine/terminals/capsule/`."""
