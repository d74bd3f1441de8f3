"""Records as Claude Code writes them, reduced to the fields that are read."""

import json


def record(kind, content, **fields):
    stamp = "2026-05-29T14:31:00.000Z"
    return json.dumps({"type": kind, "message": {"content": content}, "timestamp": stamp, **fields}).encode() + b"\n"


def prompt(text):
    return record("user", text)


def answer(text):
    return record("assistant", [{"type": "text", "text": text}])


def call(name, output="", *, failed=False, **arguments):
    call_id = f"{name}{arguments}"
    result = {"type": "tool_result", "tool_use_id": call_id, "content": output, "is_error": failed}
    used = {"type": "tool_use", "id": call_id, "name": name, "input": arguments}
    return record("assistant", [used]) + record("user", [result])


def turns(count, padding=0):
    noise = record("attachment", "x" * padding)
    return b"".join(prompt(f"question {number}.") + noise + answer(f"reply {number}.") for number in range(count))


def append(path, data):
    with path.open("ab") as file:
        file.write(data)
