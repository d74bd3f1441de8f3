"""The commands that send a project to a server, receive it there, and fetch what has landed."""
