"""The main screen: the agent list, and its selection, layout and actions."""
