//go:build linux

package e2e_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/release"
)

// A newcomer has an empty home outside the checkout, and the files of a release.
type newcomer struct {
	*testing.T
	home string
}

// newNewcomer skips the test unless it was asked for.
func newNewcomer(t *testing.T) *newcomer {
	t.Helper()
	if *dist == "" {
		t.Skip("it takes minutes: run `make dist e2e-dist` as root")
	}
	return &newcomer{t, t.TempDir()}
}

// sh runs a script in the home, with the programs of this machine, and returns its output.
func (n *newcomer) sh(script string) string {
	n.Helper()
	checkout, err := filepath.Abs("..")
	if err != nil {
		n.Fatal(err)
	}
	cmd := exec.CommandContext(n.Context(), "sh", "-exc", script)
	cmd.Dir = n.home
	cmd.Env = append(os.Environ(), "CHECKOUT="+checkout, "DIST="+*dist, "VERSION="+release.Version, "ARCH="+runtime.GOARCH)
	out, err := cmd.CombinedOutput()
	if err != nil {
		n.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// runsTheDemo checks the command at that path in the home. Its PATH has nothing but sh and sleep.
func (n *newcomer) runsTheDemo(tandem string) {
	n.Helper()
	n.Log(n.sh(`mkdir path && ln -s /bin/sh "$(command -v sleep)" path/
		env -i ` + tandem + ` --version | grep -F " $VERSION "
		timeout 120 env -i HOME="$PWD" PATH="$PWD/path" ` + tandem + ` demo`))
}

// runsACluster checks the program node at that path in the home. It has no demo.
func (n *newcomer) runsACluster(node string) {
	n.Helper()
	env := []string{"HOME=" + n.home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME="}
	cluster := launch(n.T, env, exec.Command(filepath.Join(n.home, node), "local", "--nodes=1", "--pool=say=echo"))
	defer cluster.stop(syscall.SIGTERM)
	nats := cluster.prints(1, `nats://\S+`)[0]
	cluster.prints(1, `actor registered +say`)
	n.sh(`env -i ` + node + ` exec --join ` + nats + ` say -- hello | grep hello`)
}

func TestDist_checksumsCoverAllFiles(t *testing.T) {
	newNewcomer(t).sh(`cd "$DIST" && sha256sum --check SHA256SUMS
		test "$(ls | grep -cv SHA256SUMS)" = "$(wc -l <SHA256SUMS)"`)
}

// The dependencies are read from the packages themselves, and written as package URLs.
func TestDist_sbomListsAllDependencies(t *testing.T) {
	n := newNewcomer(t)
	n.sh(`for archive in "$DIST/tandem_${VERSION}"_*.tar.gz; do tar -xzf "$archive"; done
		go version -m */tandem */libexec/shim >modules
		python3 -m zipfile --extract "$DIST/tandem_actors-$VERSION-py3-none-any.whl" wheel
		exec >want
		awk '$1 == "dep" { print "pkg:golang/" $2 "@" $3 }' modules | grep .
		sed -n 's|.*: go|pkg:golang/stdlib@|p' modules | grep .
		awk '/x509roots/ { print "pkg:golang/" $1 "@" $2 }' "$CHECKOUT/tools/image/go.mod" | grep .
		sed -nE 's|^Requires-Dist: ([[:alnum:]._-]+).*|pkg:pypi/\1|p' wheel/*.dist-info/METADATA | grep .
		echo "pkg:pypi/tandem-actors@$VERSION pkg:npm/tandem-actors@$VERSION"`)
	want, err := os.ReadFile(filepath.Join(n.home, "want"))
	succeed(t, err)
	data, err := os.ReadFile(filepath.Join(*dist, "tandem_"+release.Version+"_sbom.cdx.json"))
	succeed(t, err)
	var sbom struct {
		BOMFormat  string
		Components []struct{ PURL string }
	}
	succeed(t, json.Unmarshal(data, &sbom))
	if sbom.BOMFormat != "CycloneDX" {
		t.Errorf("the format is %q, want CycloneDX", sbom.BOMFormat)
	}
	isListed := make(map[string]bool)
	for _, c := range sbom.Components {
		isListed[strings.ToLower(c.PURL)] = true
	}
	for purl := range strings.FieldsSeq(strings.ToLower(string(want))) {
		if !isListed[purl] {
			t.Errorf("the SBOM lacks %s", purl)
		}
	}
}

func TestDist_archiveRunsTheDemo(t *testing.T) {
	n := newNewcomer(t)
	n.sh(`tar -xzf "$DIST/tandem_${VERSION}_linux_$ARCH.tar.gz" --strip-components 1
		ls LICENSE completions/tandem.bash completions/tandem.zsh completions/tandem.fish systemd/tandem-join.service
		grep '^======== github.com/nats-io/nats-server/v2@.*: LICENSE' THIRD_PARTY_LICENSES
		grep '^======== Go: LICENSE' THIRD_PARTY_LICENSES
		test ! -e node
		for name in node registrar; do
			test "$(readlink libexec/$name)" = ../tandem
			libexec/$name --version | grep "^$name .*$VERSION "
		done`)
	n.runsTheDemo("./tandem")
}

// A local cluster starts its own program again, which then no longer has the name of the link.
func TestDist_linkRunsACluster(t *testing.T) {
	n := newNewcomer(t)
	n.sh(`tar -xzf "$DIST/tandem_${VERSION}_linux_$ARCH.tar.gz" --strip-components 1`)
	n.runsACluster("libexec/node")
}

// Another image may copy /bin/node without /bin/tandem.
func TestDist_imageHasOneProgramWithThreeNames(t *testing.T) {
	n := newNewcomer(t)
	n.sh(`tar -xf "$DIST/tandem_${VERSION}_image.tar"
		for blob in blobs/sha256/*; do
			tar -xzf "$blob" && bin/tandem --version && break # Others are no layers, or for another platform.
		done
		test bin/node -ef bin/tandem
		test bin/registrar -ef bin/tandem
		rm bin/tandem bin/registrar`)
	n.runsACluster("bin/node")
}

// Pip must prefer the wheel of this platform to the pure one.
func TestDist_wheelRunsTheDemo(t *testing.T) {
	n := newNewcomer(t)
	n.sh(`python3 -m venv venv
		venv/bin/pip install --no-index --no-deps --disable-pip-version-check --find-links "$DIST" "tandem-actors==$VERSION"
		ls venv/lib/*/site-packages/tandem/THIRD_PARTY_LICENSES venv/lib/*/site-packages/tandem/worker.py
		python3 -m zipfile --extract "$DIST/tandem_actors-$VERSION-py3-none-any.whl" pure
		test -f pure/tandem/worker.py && test ! -e "pure/tandem_actors-$VERSION.data"`)
	n.runsTheDemo("venv/bin/tandem")
}

// The module cache is a new one, so that the tag of the test does not stay in that of this machine.
func TestDist_goInstallRunsTheDemo(t *testing.T) {
	n := newNewcomer(t)
	n.sh(`git init -q --bare repo
		git -C repo fetch -q "$CHECKOUT" "HEAD:refs/tags/v$VERSION"
		export GIT_ALLOW_PROTOCOL=file GIT_CONFIG_COUNT=1
		export GIT_CONFIG_KEY_0="url.file://$PWD/repo.insteadOf" GIT_CONFIG_VALUE_0=https://github.com/tandem-actors/tandem
		GOPROXY=file://$(go env GOMODCACHE)/cache/download GOPRIVATE=github.com/tandem-actors GOSUMDB=off \
			GOMODCACHE=$PWD/modules GOBIN=$PWD go install -modcacherw "github.com/tandem-actors/tandem/cmd/tandem@v$VERSION"`)
	n.runsTheDemo("./tandem")
}

func TestDist_npmPackageCanBeImported(t *testing.T) {
	newNewcomer(t).sh(`echo {} >package.json
		npm install --offline --no-audit --no-fund "$DIST/tandem-actors-$VERSION.tgz"
		echo 'import { Client } from "tandem-actors"; import { serve } from "tandem-actors/worker";' >use.mjs
		npm exec --offline --call 'node use.mjs'`)
}

func TestDist_chartUsesTheImage(t *testing.T) {
	newNewcomer(t).sh(`helm=${XDG_CACHE_HOME:-$HOME/.cache}/tandem/bin/helm
		image=$($helm template t "$DIST/tandem-$VERSION.tgz" | sed -n 's/^ *image: //p' | sort -u)
		test "$image" = "\"ghcr.io/tandem-actors/tandem:$VERSION\""
		tar -xOf "$DIST/tandem_${VERSION}_image.tar" index.json | grep -F "$image"`)
}

// The Debian package or the archive is installed in a container, whose changes to /usr are thrown away.
func TestDist_runsUnderSystemd(t *testing.T) {
	for _, name := range []string{"server", "keys", "releases", "upgrade", "archive"} {
		t.Run(name, func(t *testing.T) {
			n := newNewcomer(t)
			if _, err := exec.LookPath("systemd-nspawn"); err != nil || os.Getuid() != 0 {
				t.Fatal("this test needs root, and systemd-nspawn from the package systemd-container")
			}
			n.sh(`cp "$DIST/tandem_${VERSION}_$ARCH.deb" tandem.deb && cp "$CHECKOUT"/e2e/testdata/dist/*.sh .`)
			n.sh(`cp "$DIST/tandem_${VERSION}_linux_$ARCH.tar.gz" tandem.tar.gz`)
			n.sh(`git -C "$CHECKOUT" archive --prefix released/ ` + lastRelease(t) + `:deploy/systemd | tar -x`)
			if name == "upgrade" {
				n.addEarlierPackage(lastRelease(t))
			}
			t.Log(boot(t, n.home, ". /common.sh; . /"+name+".sh", "--overlay=/usr:"+t.TempDir()+":/usr"))
		})
	}
}

// addEarlierPackage makes earlier.deb, with the programs, units and scripts of a commit. $EARLIER_BIN may name a
// directory with those programs, which saves building them. The tilde sorts its version before that of this source, even
// while both have the same number.
func (n *newcomer) addEarlierPackage(commit string) {
	n.Helper()
	n.sh(`git -C "$CHECKOUT" archive --prefix source/ ` + commit + ` | tar -x
		[ -n "$EARLIER_BIN" ] ||
			CGO_ENABLED=0 go build -C source -tags grpcnotrace -trimpath -buildvcs=false -ldflags='-s -w' -o bin/ ./cmd/...
		dpkg-deb --raw-extract tandem.deb earlier
		install -t earlier/opt/tandem/bin "${EARLIER_BIN:-source/bin}"/*
		install -t earlier/DEBIAN source/deploy/debian/*
		cp source/deploy/systemd/*.service earlier/usr/lib/systemd/system
		cp source/deploy/systemd/node.yaml source/deploy/systemd/registrar.env earlier/usr/share/tandem
		sed -i 's/^Version: .*/Version: ` + release.Version + `~earlier/' earlier/DEBIAN/control
		dpkg-deb -Znone --build earlier`)
}
