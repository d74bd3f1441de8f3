"""What is known about pull requests on GitHub: the values, their wording and their cache. It runs no programs."""
