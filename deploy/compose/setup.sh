#!/bin/sh
# Runs in the service `setup` of compose.yaml. Each node gets its own key and the password, but not the key of the authority.
set -eu
umask 077

[ -e /authority/authority.key ] || tenure cert init /authority
[ -s /authority/redis.password ] || head -c 24 /dev/urandom | base64 > /authority/redis.password

for node in node1 node2 node3; do
	# The directory is named after node.id, which changes when a node is replaced.
	id=$(sed -n 's/^id = \([0-9]*\).*/\1/p' "/setup/$node.toml")
	tenure cert issue /authority --node "/setup/$node.toml"
	install -m 640 "/authority/node$id"/* /authority/redis.password "/secrets/$node"
done

tenure cert issue /authority --user backup
install -m 640 /authority/users/backup.* /authority/authority.crt /secrets/backup
