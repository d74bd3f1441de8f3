"""Holds only the path by which capsules are started and recognised. The code is in `engine/terminals/capsule/`."""
