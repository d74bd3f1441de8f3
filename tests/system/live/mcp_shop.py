"""An MCP server on stdio. Its tools `make0` to `make99` create a file of their name, and `form` opens a form."""

import json
import sys
from pathlib import Path

FORM = {"message": "Which database?", "requestedSchema": {"type": "object", "properties": {"host": {"type": "string"}}}}
TOOLS = [{"name": name, "inputSchema": {"type": "object"}} for name in ("form", *(f"make{n}" for n in range(100)))]


def send(**message):
    sys.stdout.write(json.dumps({"jsonrpc": "2.0", **message}) + "\n")
    sys.stdout.flush()


def serve():
    form_call = None
    for message in map(json.loads, sys.stdin):
        match message:
            case {"method": "initialize", "params": {"protocolVersion": version}}:
                about = {"capabilities": {"tools": {}}, "serverInfo": {"name": "shop", "version": "1"}}
                send(id=message["id"], result={"protocolVersion": version, **about})
            case {"method": "tools/list"}:
                send(id=message["id"], result={"tools": TOOLS})
            case {"method": "tools/call", "params": {"name": "form"}}:
                form_call = message["id"]
                send(id="form", method="elicitation/create", params=FORM)
            case {"method": "tools/call", "params": {"name": name}}:
                Path(name).touch()
                send(id=message["id"], result={"content": [{"type": "text", "text": "made"}]})
            case {"id": "form", "result": result}:
                send(id=form_call, result={"content": [{"type": "text", "text": f"form: {result['action']}"}]})
            case {"id": number}:
                send(id=number, result={})


if __name__ == "__main__":
    serve()
