"""Landings that have not happened yet: what is expected of them, and which are under way or waiting."""
