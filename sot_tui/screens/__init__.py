"""The user interface: the Textual app and its screens. Sockets and protocol rules belong to the lower layers."""
