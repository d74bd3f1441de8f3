"""Tells the engine's services when agents start and end their turns."""
