"""How a process other than the engine gets the fleet: from the engine, or else by a scan of the files."""
