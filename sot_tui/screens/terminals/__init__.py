"""Widgets and screens that show an agent's terminal and send input to it."""
