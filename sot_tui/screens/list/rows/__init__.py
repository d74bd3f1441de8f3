"""How the entries of the agent list are drawn in screen rows, and kept in them under the mouse pointer."""
