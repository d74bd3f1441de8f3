"""Pull requests on GitHub: finding, opening, updating and merging them, and reading their feedback."""
