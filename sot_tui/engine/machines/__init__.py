"""The dashboard's client for the engine on another machine, reached over ssh."""
