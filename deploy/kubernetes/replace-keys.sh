#!/bin/sh
# Replaces the keys of the Helm release "tandem" while its pods run. It takes eight minutes.
set -eu
umask 077
mkdir keys
for file in node registrar tokens; do
  kubectl get secret tandem-keys -o go-template="{{index .data \"$file\" | base64decode}}" >"keys/$file"
done
for step in add use drop; do
  tandem keys rotate --step "$step" keys
  kubectl create secret generic tandem-keys --from-file=keys --dry-run=client -o json |
    kubectl patch secret tandem-keys --patch-file=/dev/stdin
  sleep 150 # A changed Secret takes up to two minutes to reach all pods.
done
rm -r keys
