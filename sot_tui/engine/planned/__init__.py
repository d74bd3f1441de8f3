"""Starts planned tasks when their conditions hold."""
