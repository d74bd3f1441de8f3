"""Code that the benchmarks share: simulated agents, terminals, measurement and the results table."""
