from tests.prompts.guards.simulated_engine import clock, engine, stopped_engine

__all__ = ["clock", "engine", "stopped_engine"]
