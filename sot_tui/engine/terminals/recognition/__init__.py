"""Shows what we recognise on agents' screens, and notices the screens and logs that we do not understand."""
