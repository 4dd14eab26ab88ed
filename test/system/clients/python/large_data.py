"""The reader that large-data.test.ts describes, for PyPI's etcd3 or etcd3gw. The first argument names the package."""
import sys
import threading

package, endpoint, revision = sys.argv[1:]
host, port = endpoint.split(":")
output = threading.Lock()


def show(kind, key, value):
    with output:
        print(kind, key.decode(), len(value), flush=True)


def follow(events):
    for event in events:
        show(*describe(event))


if package == "etcd3":
    import etcd3

    client = etcd3.client(host=host, port=int(port))
    pairs = [(meta.key, value) for value, meta in client.get_prefix("range/")]

    def describe(event):
        return "DELETE" if isinstance(event, etcd3.events.DeleteEvent) else "PUT", event.key, event.value

else:
    import etcd3gw

    client = etcd3gw.client(host=host, port=int(port))
    pairs = [(meta["key"], value) for value, meta in client.get_prefix("range/")]

    def describe(event):
        return event.get("type", "PUT"), event["kv"]["key"], event["kv"].get("value", b"")


for pair in pairs:
    show("GET", *pair)
for prefix, options in (("value/", {}), ("deletion/", {}), ("resumed/", {"start_revision": int(revision)})):
    threading.Thread(target=follow, args=(client.watch_prefix(prefix, **options)[0],), daemon=True).start()
threading.Event().wait()
