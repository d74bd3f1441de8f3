from tests.prompts.prompt_scene import engine, stopped_engine
from tests.support.simulated_engine import simulation

__all__ = ["engine", "simulation", "stopped_engine"]
