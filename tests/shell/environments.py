"""Environments in the forms in which a shell and direnv write them."""

import base64
import json
import zlib


def dump(environ):
    return "".join(f"{name}={value}\0" for name, value in environ.items()).encode()


def direnv_diff(before, after):
    return base64.urlsafe_b64encode(
        zlib.compress(json.dumps({"p": before, "n": after}, separators=",:").encode())
    ).decode()
