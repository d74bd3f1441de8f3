"""The colours that terminals report to their programs."""
