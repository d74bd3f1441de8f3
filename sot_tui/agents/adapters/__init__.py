"""One adapter for each agent: the code that other packages call without knowing which agent it is."""
