//go:build unix

package server

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/joiner"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/provenance"
)

func TestServer_givesEachCloneItsOwnKey(t *testing.T) {
	t.Parallel()
	var addr, token string
	cfg, own := Defaults(), NodeDefaults()
	cfg.StateDir = t.TempDir()
	cfg.Gateway, own.Direct = anyPort, anyPort
	cfg.Registrar = daemon.Config{HTTP: anyPort, NATSListen: anyPort, Gossip: anyPort, Ring: anyPort}
	cfg.Ready = func(self enroll.Server, state *enroll.State) (err error) {
		addr = self.At(self.API)
		token, _, err = state.Mint(enroll.Token{Kind: enroll.Join})
		return err
	}
	s, err := Open(cfg)
	succeed(t, err)
	t.Cleanup(s.Close)
	s.Configure(&own)
	start(t, own, s.Run)

	// boot starts a node in dir, and checks which machine it is, and whether that depends on another.
	boot := func(dir, name, token, want string, wantsOriginal bool) {
		t.Helper()
		j, err := joiner.Open(joiner.Config{StateDir: dir, Name: name, Addrs: []string{addr}, Token: token})
		succeed(t, err)
		node := joiner.NodeDefaults()
		j.Configure(&node)
		start(t, node, j.Run)
		m := s.service.State.Roster().Find(enroll.HashIn(enroll.KeysIn(dir)))
		if m.Name != want || (m.Original() != "") != wantsOriginal {
			t.Errorf("%s is the machine %s, and depends on %q", name, m.Name, m.Original())
		}
	}
	image := t.TempDir()
	clone := func(leftOut string) string {
		dir := t.TempDir()
		succeed(t, os.CopyFS(enroll.KeysIn(dir), os.DirFS(enroll.KeysIn(image))))
		files, _ := filepath.Glob(filepath.Join(enroll.KeysIn(dir), "*"))
		for _, file := range files {
			os.Chmod(file, 0o600)
			os.Chtimes(file, time.Time{}, time.Now().Add(-time.Hour))
			if filepath.Base(file) == leftOut {
				os.Remove(file)
			}
		}
		return dir
	}
	boot(image, "builder", token, "builder", false)
	first := clone("")
	file := filepath.Join(enroll.KeysIn(first), "ca.crt")
	if o, _ := provenance.OriginOf(file, ""); !o.IsNewerThan(file) {
		t.Skip("needs a local file system with times of birth")
	}
	boot(first, "first", token, "first", false)
	boot(first, "renamed", token, "first", false)
	boot(clone(""), "builder", token, "builder", false)
	boot(clone(""), "tokenless", "", "tokenless", true)
	boot(clone("origin.json"), "earlier", token, "earlier", false)
	_, err = s.service.State.Revoke(token, "ann")
	succeed(t, err)
	boot(clone(""), "late", token, "late", true)

	member, err := enroll.OpenMember(first)
	succeed(t, err)
	testkit.Eventually(t, "the use of the key in another boot", func() bool {
		isUsed, _ := member.IsUsedElsewhere(t.Context(), "other")
		return isUsed
	})
	if o, _ := provenance.OriginOf(file, ""); o.Provenance.Machine.Name == "" || o.Provenance.Machine.Boot == "" {
		t.Skip("the rest needs an id of the boot, outside a container")
	}
	reboot := func() {
		origin := filepath.Join(enroll.KeysIn(first), "origin.json")
		text, err := os.ReadFile(origin)
		succeed(t, err)
		succeed(t, os.WriteFile(origin, bytes.ReplaceAll(text, []byte(process.BootID()), []byte("earlier")), 0o600))
	}
	reboot()
	boot(first, "rebooted", "", "first", false)
	reboot()
	s.service.SetUseCheck(func(string, string) bool { return true })
	boot(first, "twin", "", "twin", true)
}
