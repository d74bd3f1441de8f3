"""Data types that describe git state, for the layers that may not import the code that runs git."""
