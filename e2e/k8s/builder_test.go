//go:build linux

package k8s_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// quote returns the first group of what pattern matches in a file.
func quote(t *testing.T, file, pattern string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	found := regexp.MustCompile(pattern).FindSubmatch(text)
	if found == nil {
		t.Fatalf("nothing like %s in %s: %v", pattern, file, err)
	}
	return string(found[1])
}

// manual returns the first block of code in that language under the heading "Your own workers" of the chart's README.
func manual(t *testing.T, language string) string {
	t.Helper()
	return block(t, "Your own workers", language)
}

// block is manual for any heading.
func block(t *testing.T, heading, language string) string {
	t.Helper()
	return quote(t, chart+"/README.md", "(?s)## "+heading+".*?```"+language+"\n(.*?)```")
}

// file writes text to a temporary file, and returns its path.
func file(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// A builder builds images with Buildah, in a store of its own.
type builder struct {
	flags []string
	base  string // the image with Python that the manual's recipe begins with
}

// newBuilder returns a builder that has the Tandem image, and Debian with Python under the name of the manual's base.
func newBuilder(t *testing.T) *builder {
	t.Helper()
	needRig(t)
	dir, rig := t.TempDir(), os.Getenv("RIG")
	b := &builder{
		flags: []string{"--root=" + dir + "/root", "--runroot=" + dir + "/run", "--storage-driver=vfs"},
		base:  strings.Fields(manual(t, "dockerfile"))[1],
	}
	b.run(t, "pull", "--quiet", "oci-archive:"+rig+"/images/tandem.tar")
	b.run(t, "tag", "ghcr.io/tandem-actors/tandem:"+version(t, chart), "tandem:"+version(t, chart))
	empty := b.run(t, "from", "scratch")
	b.run(t, "add", "--quiet", empty, rig+"/python-trixie.tar", "/")
	b.run(t, "config", "--env=PATH=/usr/local/bin:/usr/bin:/bin", "--env=PIP_BREAK_SYSTEM_PACKAGES=1", "--env=PIP_NO_INDEX=1", empty)
	b.run(t, "commit", "--quiet", "--rm", empty, b.base)
	return b
}

// version returns the tag of the image that a chart runs by default.
func version(t *testing.T, chartDir string) string {
	t.Helper()
	return quote(t, chartDir+"/Chart.yaml", `appVersion: "(.+)"`)
}

func (b *builder) run(t *testing.T, args ...string) string {
	t.Helper()
	return strings.TrimSpace(run(t, "buildah", slices.Concat(b.flags, args)...))
}

// wheel writes the Python package into dir.
func (b *builder) wheel(t *testing.T, dir string) {
	t.Helper()
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	container := b.run(t, "from", "--pull-never", b.base)
	b.run(t, "run", "--isolation=chroot", "--volume="+source+":/source:ro", "--volume="+dir+":/out", container,
		"pip", "wheel", "--no-deps", "--no-build-isolation", "--wheel-dir=/out", "/source/clients/python")
}

// build carries out a Dockerfile with the files in dir, and gives the image to every machine.
func (b *builder) build(t *testing.T, name, recipe, dir string) {
	t.Helper()
	b.run(t, "build", "--isolation=chroot", "--pull-never", "--tag="+name, "--file="+file(t, recipe), dir)
	archive := filepath.Join(t.TempDir(), "image.tar")
	b.run(t, "push", "--quiet", name, "docker-archive:"+archive+":"+name)
	sockets, err := filepath.Glob(os.Getenv("RIG") + "/state/m*/containerd.sock")
	if len(sockets) == 0 {
		t.Fatalf("the rig has no machines: %v", err)
	}
	for _, socket := range sockets {
		run(t, "ctr", "--address="+socket, "--namespace=k8s.io", "images", "import", archive)
	}
}
