"""An MCP server on stdio for live tests. Each call appends a line to the file named by its first argument.

`order0` to `order9` just run. `confirm` asks for a yes or no, and `survey` for a form with fields;
they record the reply.
"""

import json
import sys

ORDERS = [f"order{number}" for number in range(10)]
SCHEMAS = {
    "confirm": {},
    "survey": {"size": {"type": "string", "title": "Size", "enum": ["small", "large"]}, "note": {"type": "string"}},
}


def send(**message):
    sys.stdout.write(json.dumps({"jsonrpc": "2.0", **message}) + "\n")
    sys.stdout.flush()


def call(tool):
    reply = {}
    if tool in SCHEMAS:
        schema = {"type": "object", "properties": SCHEMAS[tool]}
        send(id="form", method="elicitation/create", params={"message": f"Please {tool}", "requestedSchema": schema})
        reply = next(message for message in map(json.loads, sys.stdin) if message.get("id") == "form").get("result", {})
    with open(sys.argv[1], "a") as log:
        print(tool, reply.get("action", "ran"), *(reply.get("content") or {}).values(), file=log)
    return {"content": [{"type": "text", "text": "done"}]}


def result_of(method, params):
    if method == "initialize":
        about = {"name": "shop", "version": "1"}
        return {"protocolVersion": params["protocolVersion"], "capabilities": {"tools": {}}, "serverInfo": about}
    if method == "tools/list":
        tools = [{"name": name, "inputSchema": {"type": "object", "properties": {}}} for name in (*ORDERS, *SCHEMAS)]
        return {"tools": [tool | {"annotations": {"readOnlyHint": tool["name"] in SCHEMAS}} for tool in tools]}
    return call(params["name"]) if method == "tools/call" else {}


if __name__ == "__main__":
    for request in map(json.loads, sys.stdin):
        if "id" in request and "method" in request:
            send(id=request["id"], result=result_of(request["method"], request.get("params")))
