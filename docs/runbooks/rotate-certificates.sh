#!/usr/bin/env bash
# Rehearses rotate-certificates.md: renews certificates without a restart, then switches to a new CA with rolling restarts.
. "$(dirname "$0")/lib.sh"

# create_ca NAME: creates a CA in $work/pki.
create_ca() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj "/CN=$1" \
    -keyout "$work/pki/$1.key" -out "$work/pki/$1.crt" 2>/dev/null
}

# issue CA FILE: issues a certificate for server, client and peer, as FILE.key.new and FILE.crt.new.
issue() {
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj '/CN=member' \
    -keyout "$work/pki/new.key" -out "$work/pki/new.csr" 2>/dev/null
  printf 'subjectAltName=IP:127.0.0.1,DNS:localhost\nextendedKeyUsage=serverAuth,clientAuth\n' >"$work/pki/new.ext"
  openssl x509 -req -in "$work/pki/new.csr" -CA "$work/pki/$1.crt" -CAkey "$work/pki/$1.key" -CAcreateserial -days 2 \
    -extfile "$work/pki/new.ext" -out "$work/pki/new.crt" 2>/dev/null
  mv "$work/pki/new.key" "$work/pki/$2.key.new"
  mv "$work/pki/new.crt" "$work/pki/$2.crt.new"
}

# take FILE: renames the new files to FILE.key and FILE.crt. Member certificates are renewed by the page's commands instead.
take() {
  local kind
  for kind in key crt; do mv "$work/pki/$1.$kind.new" "$work/pki/$1.$kind"; done
}

# serial NAME: prints the serial number of the certificate that the member presents.
serial() {
  openssl s_client -connect "${client[$1]#https://}" -CAfile "$work/pki/ca.crt" -cert "$work/pki/client.crt" -key "$work/pki/client.key" \
    </dev/null 2>/dev/null | openssl x509 -noout -serial
}

rolling_restart() {
  local name
  for name in a b c; do
    stop "$name"
    start "$name" --initial-cluster "$(cluster a b c)" --initial-cluster-token rehearsal
    healthy "$name"
  done
}

step 'a cluster with TLS for clients and peers'
mkdir "$work/pki"
cd "$work/pki"
create_ca first
cp "$work/pki/first.crt" "$work/pki/ca.crt"
issue first member
take member
issue first client
take client
export ETCDCTL_CACERT=$work/pki/ca.crt ETCDCTL_CERT=$work/pki/client.crt ETCDCTL_KEY=$work/pki/client.key
scheme=https
common=(--client-cert-auth --trusted-ca-file "$work/pki/ca.crt" --cert-file "$work/pki/member.crt" --key-file "$work/pki/member.key"
  --peer-client-cert-auth --peer-trusted-ca-file "$work/pki/ca.crt" --peer-cert-file "$work/pki/member.crt"
  --peer-key-file "$work/pki/member.key")
place a b c
start_all a b c
etcdctl put before/rotation yes
before=$(serial a)

step 'the same CA: new files, no restart'
issue first member
typed 'mv member'
changed() { [ "$(serial "$1")" != "$before" ]; }
for name in a b c; do retry "$name to show its new certificate" changed "$name"; done
mean a
# This fails when the member asks for a client certificate, but by then it has presented its own.
typed 's_client' >"$work/shown" 2>/dev/null || true
grep 'serial=' "$work/shown"
etcdctl put during/rotation yes

step 'a new CA: first trust both …'
create_ca second
cp second.crt ca.crt.new
typed 'both.crt'
rolling_restart

step '… then change the certificates …'
issue second member
issue second client
typed 'mv member'
take client
for name in a b c; do healthy "$name"; done
etcdctl put new/ca yes

step '… then remove the old CA'
typed 'mv ca.crt.new'
rolling_restart

step 'check'
want before/rotation yes
want new/ca yes
issue first stale
take stale
if ETCDCTL_CERT=$work/pki/stale.crt ETCDCTL_KEY=$work/pki/stale.key etcdctl get x --command-timeout 3s >/dev/null 2>&1; then
  fail 'a certificate from the old CA is still accepted'
fi
etcdctl endpoint health
echo 'rotated'
