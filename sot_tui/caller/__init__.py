"""Acts for the process that calls a command: finds its address, joins, sends mail and starts other agents."""
