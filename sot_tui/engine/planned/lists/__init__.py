"""Reads the tasks in a plan or a to-do list, as people and agents write them. No I/O."""
