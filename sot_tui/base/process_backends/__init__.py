"""The operating system interfaces behind `base/processes.py`: /proc on Linux, and psutil elsewhere."""
