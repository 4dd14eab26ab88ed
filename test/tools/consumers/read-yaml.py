"""Reads YAML 1.1 with PyYAML, and answers in the same way as main.go."""
import json
import sys

import yaml


def mark_types(node):
    """JSON would turn a key such as 1 into a string, and has no dates."""
    if isinstance(node, dict):
        return {k if isinstance(k, str) else f"<{k!r}>": mark_types(v) for k, v in node.items()}
    if isinstance(node, list):
        return [mark_types(item) for item in node]
    return node if isinstance(node, (str, int)) or node is None else f"<{node!r}>"


for line in sys.stdin.buffer:
    try:
        answer = {"result": mark_types(yaml.safe_load(json.loads(line)["yaml"]))}
    except (yaml.YAMLError, ValueError) as error:
        answer = {"error": str(error)}
    print(json.dumps(answer))
