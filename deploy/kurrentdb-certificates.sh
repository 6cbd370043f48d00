#!/bin/sh
# Makes the certificates of compose.kurrentdb-login.yml in tls/. The CA's key is not kept, so nobody can issue another.
set -eu
umask 077
mkdir -p tls
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

certify() {
  name=$1 && shift
  openssl req -x509 -newkey rsa:3072 -noenc -days 3650 -subj "/CN=$name" -keyout "$work/$name.key" -out "$work/$name.crt" "$@" 2>"$work/log" ||
    { cat "$work/log" >&2 && exit 1; }
}

certify kurrentdb-ca -addext keyUsage=critical,keyCertSign
# KurrentDB takes a certificate as a node's only with these usages.
certify kurrentdb -CA "$work/kurrentdb-ca.crt" -CAkey "$work/kurrentdb-ca.key" -addext basicConstraints=critical,CA:FALSE \
  -addext keyUsage=critical,digitalSignature,keyEncipherment -addext extendedKeyUsage=serverAuth,clientAuth \
  -addext subjectAltName=IP:172.29.113.13,IP:127.0.0.1,DNS:localhost
# The folder protects the key, which the container's user must be able to read.
chmod 700 tls
install -m 644 "$work/kurrentdb-ca.crt" "$work/kurrentdb.crt" "$work/kurrentdb.key" tls
