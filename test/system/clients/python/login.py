"""Logs in with PyPI's etcd3, then writes and watches as that user. With a password, this client needs TLS."""
import sys

import etcd3

port, pki, user, password = sys.argv[1:]
c = etcd3.client(
    host="localhost",
    port=int(port),
    timeout=30,
    user=user,
    password=password,
    ca_cert=f"{pki}/ca.crt",
    cert_cert=f"{pki}/root.crt",
    cert_key=f"{pki}/root.key",
)
revision = c.put("mine/python", "1").header.revision
assert c.watch_once("mine/python", timeout=30, start_revision=revision).value == b"1"
try:
    c.get("other")
except Exception as error:
    assert "permission denied" in str(error), error
    print("ok login")
