from tests.prompts.simulated_engine import clock, engine, stopped_engine

__all__ = ["clock", "engine", "stopped_engine"]
