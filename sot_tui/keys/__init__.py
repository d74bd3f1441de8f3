"""The dashboard's actions and their keys. It imports no UI library, so that `doctor` can check the key settings."""
