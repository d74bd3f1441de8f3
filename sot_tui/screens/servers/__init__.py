"""The dialogs that send a project to a server, and fetch what has landed there."""
