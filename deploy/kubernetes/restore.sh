#!/bin/sh
# Restores a backup onto the volumes of the Helm release "tandem". The registrars are stopped meanwhile.
# Each volume needs room for the restored history beside the one that it has.
set -eu
usage="usage: restore.sh BACKUP IMAGE NUMBER-OF-REGISTRARS"
backup=${1:?$usage} image=${2:?$usage} registrars=${3:?$usage}

tandem restore "$backup" --check
kubectl scale statefulset tandem-registrar --replicas=0
echo "waiting until they have stopped; a server first lets the calls through its gateway end"
kubectl wait --for=delete pod -l app.kubernetes.io/instance=tandem,app.kubernetes.io/component=registrar --timeout=24h
for i in $(seq 0 $((registrars - 1))); do
  kubectl run "restore-$i" -i --rm --restart=Never --image="$image" --override-type=strategic --overrides='{"spec": {
    "securityContext": {"runAsUser": 65532, "fsGroup": 65532},
    "volumes": [{"name": "state", "persistentVolumeClaim": {"claimName": "state-tandem-registrar-'"$i"'"}}],
    "containers": [{"name": "restore-'"$i"'", "volumeMounts": [{"name": "state", "mountPath": "/state"}]}]}}' \
    -- tandem restore - --state-dir /state --replace <"$backup"
done
kubectl scale statefulset tandem-registrar --replicas="$registrars"
