"""All code that uses private parts of Textual or Rich. Review it when either pin in `pyproject.toml` changes.

`tests/dashboard/screens/test_internals.py` lists each private name, and checks that the library still has it.
"""
