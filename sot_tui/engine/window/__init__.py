"""How a window reaches an engine: its `Connection`, and the choice between hosting and being a client."""
