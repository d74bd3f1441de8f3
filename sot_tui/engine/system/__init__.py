"""What the engine does to its machine: setting up agents, freeing memory and preventing sleep."""
