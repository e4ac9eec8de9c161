// Command image builds an OCI image of Go commands for several platforms, without a
// container engine:
//
//	go run . -C ../.. -o tandem.tar -name tandem:TAG ./cmd/tandem ./cmd/shim
//
// The image holds the commands in /bin and the certificates of public authorities. The
// same source gives the same image. This is a module of its own, so that users of Tandem
// do not get its dependencies.
package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// An image holds the flags, which describe the image to build.
type image struct {
	dir       string // Where the commands are built.
	out       string
	name      string
	platforms string
	run       string
	licenses  string // A directory, or empty.
	commands  []string
}

func main() {
	var i image
	flag.StringVar(&i.dir, "C", ".", "directory of the commands' module")
	flag.StringVar(&i.out, "o", "image.tar", "archive to write")
	flag.StringVar(&i.name, "name", "tandem:latest", "name of the image, with a tag")
	flag.StringVar(&i.platforms, "platforms", "linux/amd64,linux/arm64", "platforms, with commas")
	flag.StringVar(&i.run, "run", "tandem --help", "what runs if nothing else is said")
	flag.StringVar(&i.licenses, "licenses", "", "directory whose files go to /licenses")
	flag.Parse()
	i.commands = flag.Args()
	if err := i.make(); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

// make writes the archive and prints the size of each platform's image.
func (i *image) make() (err error) {
	dir, err := os.MkdirTemp("", "image-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	all := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for name := range strings.SplitSeq(i.platforms, ",") {
		platform, err := v1.ParsePlatform(name)
		if err != nil {
			return err
		}
		one, err := i.build(platform, filepath.Join(dir, platform.Architecture))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		all = mutate.AppendManifests(all, mutate.IndexAddendum{Add: one, Descriptor: v1.Descriptor{Platform: platform}})
	}
	// containerd takes the name from the first annotation, others from the second.
	named := mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: all, Descriptor: v1.Descriptor{Annotations: map[string]string{
		"io.containerd.image.name":          i.name,
		"org.opencontainers.image.ref.name": i.name,
	}}})
	if _, err := layout.Write(filepath.Join(dir, "layout"), named); err != nil {
		return err
	}
	return archive(i.out, filepath.Join(dir, "layout"))
}

// build compiles the commands for one platform and makes its image.
func (i *image) build(platform *v1.Platform, dir string) (v1.Image, error) {
	args := append([]string{"build", "-tags=grpcnotrace", "-trimpath", "-ldflags=-s -w", "-o", dir + "/"}, i.commands...)
	cmd := exec.Command("go", args...)
	cmd.Dir = i.dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+platform.OS, "GOARCH="+platform.Architecture)
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	files, err := i.files(dir)
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(files)), nil
	}, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	size, err := layer.Size()
	if err != nil {
		return nil, err
	}
	fmt.Printf("%s %s: %.1f MB, %.1f MB packed\n", i.name, platform, float64(len(files))/1e6, float64(size)/1e6)
	base, err := mutate.ConfigFile(mutate.MediaType(empty.Image, types.OCIManifestSchema1), &v1.ConfigFile{
		OS: platform.OS, Architecture: platform.Architecture, Created: v1.Time{Time: epoch},
		Config: v1.Config{
			Cmd: strings.Fields(i.run), Env: []string{"PATH=/bin"}, User: "65532:65532",
			Labels: i.labels(),
		},
		RootFS: v1.RootFS{Type: "layers"},
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(mutate.ConfigMediaType(base, types.OCIConfigJSON), layer)
}

// labels returns what registries and scanners show about the image. Its version is its tag.
func (i *image) labels() map[string]string {
	const oci = "org.opencontainers.image."
	title, version, _ := strings.Cut(path.Base(i.name), ":")
	labels := map[string]string{
		oci + "title": title, oci + "version": version, oci + "licenses": "Apache-2.0",
		oci + "source": "https://github.com/tandem-actors/tandem",
	}
	git := exec.Command("git", "-C", i.dir, "describe", "--always", "--dirty", "--abbrev=40", "--exclude=*")
	if revision, err := git.Output(); err == nil { // An archive of the source has none.
		labels[oci+"revision"] = strings.TrimSpace(string(revision))
	}
	return labels
}

// epoch is the time of all files, so that the same files give the same image.
var epoch = time.Unix(0, 0).UTC()

// files returns a tar archive of the image's content: the programs in dir, the links to tandem, the licenses, and the
// root certificates for TLS.
func (i *image) files(dir string) ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	// A registrar without a home or --state-dir keeps its queue there.
	if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "tmp/", Mode: 0o1777, ModTime: epoch}); err != nil {
		return nil, err
	}
	add := func(name string, mode int64, text []byte) error {
		return errors.Join(w.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(text)), ModTime: epoch}), write(w, text))
	}
	addAll := func(from, to string, mode int64) error {
		entries, err := os.ReadDir(from)
		if err != nil {
			return err
		}
		for _, e := range entries {
			text, err := os.ReadFile(filepath.Join(from, e.Name()))
			if err != nil {
				return err
			}
			if err := add(path.Join(to, e.Name()), mode, text); err != nil {
				return err
			}
		}
		return nil
	}
	if err := addAll(dir, "bin", 0o755); err != nil {
		return nil, err
	}
	if slices.Contains(i.commands, "./cmd/tandem") {
		if err := errors.Join(link(w, "bin/node"), link(w, "bin/registrar")); err != nil {
			return nil, err
		}
	}
	if i.licenses != "" {
		if err := addAll(i.licenses, "licenses", 0o644); err != nil {
			return nil, err
		}
	}
	var roots []byte
	for root := range bundle.Roots() {
		roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
	}
	err := errors.Join(add("etc/ssl/certs/ca-certificates.crt", 0o644, roots), w.Close())
	return b.Bytes(), err
}

// link gives tandem another name, by which it then acts. It is a hard link, so that another image can copy it alone.
func link(w *tar.Writer, name string) error {
	return w.WriteHeader(&tar.Header{Typeflag: tar.TypeLink, Name: name, Linkname: "bin/tandem", Mode: 0o755, ModTime: epoch})
}

func write(w io.Writer, text []byte) error {
	_, err := w.Write(text)
	return err
}

// archive writes a tar of dir.
func archive(path, dir string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := tar.NewWriter(f)
	return errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), f.Close())
}
