#!/bin/sh
# Entry point of a controller pod. `identity` provisions the controller's identity once and stores it on the volume, so a renamed
# or upgraded pod remains the same controller. `run` starts the controller.
#
#   VOLUME      the pod's volume
#   FOUNDING    the bootstrap secret (foundingSecret), if it still exists
#   ORDINAL     the pod's ordinal, or its name
#   ADDRESSES   the controllers' addresses, in pod order
#   SECRETS     the directories tls (tlsSecret) and files (filesSecret), if they are configured
#   PRIVATE     a directory in memory, for copies of those
set -eu

identity=$VOLUME/identity
ordinal=${ORDINAL##*-}

give_identity() {
    # A kubelet or storage driver that applies fsGroup again makes all files group-writable, which the keys and Postgres do not allow.
    for directory in "$identity" "$VOLUME/data"; do
        [ ! -e "$directory" ] || chmod -R go= "$directory"
    done
    [ ! -e "$identity/cluster.json" ] || return 0
    token=$FOUNDING/token-$ordinal
    if [ -e "$token" ]; then
        # Discard the remains of an interrupted attempt.
        rm -rf "$identity"
        rempart-controller join --dir "$identity" --token-file "$token" --patience-seconds 300
    elif [ "$ordinal" = 0 ] && [ -e "$FOUNDING/cluster.json" ]; then
        rm -rf "$identity" "$identity.new"
        (umask 077 && mkdir -p "$identity.new")
        root=root.key
        [ -e "$FOUNDING/$root" ] || root=root.wrapped
        for file in ca.crt ca.key issuer.key "$root" controller.crt controller.key cluster.json; do
            (umask 077 && cat "$FOUNDING/$file" >"$identity.new/$file")
        done
        mv "$identity.new" "$identity"
    else
        echo "This volume is empty, and the pod has no identity. For a new cluster, create the bootstrap secret (foundingSecret). If the" \
            "volume was lost, follow \"Replace a lost volume\" in the chart's README.md." >&2
        exit 1
    fi
}

run() {
    # Read the ID from the certificate (controller:4): after a replacement it no longer follows from the ordinal.
    id=$(openssl x509 -in "$identity/controller.crt" -noout -subject | sed 's/.*controller://')
    peers='' place=0
    for address in $ADDRESSES; do
        peer=$((place + 1))
        [ "$place" != "$ordinal" ] || peer=$id
        peers=$peers${peers:+,}$peer=$address
        place=$((place + 1))
    done
    # Kubernetes makes secrets group-readable, and the controller refuses a key that others can read.
    for secret in "$SECRETS"/*/*; do
        [ ! -f "$secret" ] || install -D -m 0600 "$secret" "$PRIVATE/${secret#"$SECRETS"/}"
    done
    # Charts before 0.5.0 kept that copy on the volume.
    rm -f "$VOLUME/tls.key"
    exec rempart-controller run --cluster-dir "$identity" --data-dir "$VOLUME/data" --replica-id "$id" --peers "$peers"
}

case $1 in
identity) give_identity ;;
run) run ;;
esac
