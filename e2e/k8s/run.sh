#!/bin/bash
# Builds what the tests of this directory need, Kubernetes included, and runs them on
# the rig. Arguments are those of `go test`. $EARLIER_BIN may name a directory with tandem, node,
# registrar and shim of the last release, which saves building them.
set -euo pipefail
cd "$(dirname "$0")/../.."
skip() { echo "e2e-k8s: skipped: $*"; exit 0; }
[ "$(uname -s)" = Linux ] || skip 'it needs Linux'
[ "$(id -u)" = 0 ] || skip 'it needs root, for networks and mounts of its own'
# The tests of the Go program need neither Python nor the last release, which take minutes to build.
builders=(buildah mmdebstrap)
[[ $* =~ -run[=\ ](Test)?GoProgram[A-Za-z_]*($|\ ) ]] && builders=()
for tool in containerd runc ctr ip nft openssl setpriv "${builders[@]}" /usr/lib/cni/bridge; do
	command -v $tool >/dev/null || skip "no $tool; on Debian: apt-get install containerd runc containernetworking-plugins iproute2 nftables openssl buildah mmdebstrap"
done

export RIG=${XDG_CACHE_HOME:-$HOME/.cache}/tandem/k8s PAUSE=localhost/pause:1
mkdir -p "$RIG/bin" "$RIG/images"
export PATH=$RIG/bin:$RIG/../bin:$PATH CGO_ENABLED=0
make --no-print-directory tools

# Kubernetes is built once for each version and each change of what is linked into it.
kube=$RIG/bin/kube-$(cat e2e/k8s/kube/*.go e2e/k8s/kube/go.sum | sha256sum | cut -c1-12)
if [ ! -x "$kube" ]; then
	version=$(go list -C e2e/k8s/kube -m -f '{{.Version}}' k8s.io/kubernetes)
	echo "e2e-k8s: building Kubernetes $version, once: 6 minutes on two idle cores"
	flags="-s -w"
	for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do flags+=" -X $package.gitVersion=$version"; done
	rm -f "$RIG"/bin/kube-*
	go build -C e2e/k8s/kube -trimpath -ldflags "$flags" -o "$kube" .
fi
ln -sf "$kube" "$RIG/bin/kube"
ln -sf kube "$RIG/bin/kubectl"

product=(./cmd/tandem ./cmd/shim)
go build -tags grpcnotrace -trimpath -ldflags='-s -w' -o "$RIG/bin/" "${product[@]}"
image() { go run -C tools/image . -C ../.. -platforms "linux/$(go env GOARCH)" "$@"; }
tag=$(sed -n 's/^appVersion: "\(.*\)"/\1/p' helm/tandem/Chart.yaml)
image -o "$RIG/images/tandem.tar" -name "ghcr.io/tandem-actors/tandem:$tag" "${product[@]}"
image -o "$RIG/images/e2e.tar" -name localhost/tandem-e2e:v1 "${product[@]}" ./e2e/k8s/load ./e2e/k8s/tree
image -o "$RIG/images/pause.tar" -name $PAUSE -run tree ./e2e/k8s/tree
for n in 1 2; do image -o "$RIG/images/scans-$n.tar" -name registry.example.com/scans:$n -run scans ./examples/scans; done

tests=(go test -exec "$PWD/e2e/k8s/rig.sh run" -count=1 -v -timeout=2h "$@" ./e2e/k8s)
((${#builders[@]})) || exec "${tests[@]}"

# The rig has no registry, so Debian with Python stands in for the base image of the chart's recipes. It has what
# pip would download.
if [ ! -e "$RIG/python-trixie.tar" ]; then
	mmdebstrap --quiet --variant=essential --include=python3-pip,python3-hatchling,python3-pydantic,python3-certifi trixie "$RIG/python.new.tar"
	mv "$RIG/python.new.tar" "$RIG/python-trixie.tar"
fi

# The chart and the commands of the last release, from which a test upgrades.
release=$(sed -n 's/^last=//p' .ci/release)
export EARLIER=$RIG/$release
rm -rf "$EARLIER" && mkdir "$EARLIER"
git archive "$release" | tar -x -C "$EARLIER"
if [ -n "${EARLIER_BIN:-}" ]; then
	mkdir "$EARLIER/bin" && cp "$EARLIER_BIN"/{tandem,node,registrar,shim} "$EARLIER/bin"
else
	go build -C "$EARLIER" -tags grpcnotrace -trimpath -buildvcs=false -ldflags='-s -w' -o bin/ ./cmd/...
fi

"${tests[@]}"
