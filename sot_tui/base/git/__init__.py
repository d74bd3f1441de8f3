"""Plain values about git, for the layers that may not import the code that runs it."""
