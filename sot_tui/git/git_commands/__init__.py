"""What every runner of git shares: the command line, the environment, and the wording of a failure."""
