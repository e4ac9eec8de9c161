// Package secrets says which keys, tokens and saved logins of a machine its jobs must not read. Package process hides them.
package secrets

import (
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// TokenFileVar names the file with a client's token. The jobs of a pool that passes it on may read the file.
const TokenFileVar = "TANDEM_TOKEN_FILE"

// A Mode says what the operator of a node has asked for.
type Mode int

// The modes.
const (
	Default Mode = iota // Secrets are hidden where that works.
	Insist              // The node fails if a pool's jobs could read one.
	Off                 // Nothing is hidden.
)

// A Machine has the secrets that a node knows of. Create it with [New]. Its methods are safe for concurrent use.
type Machine struct {
	process.Secrets
	// Mode must be set before the first job.
	Mode Mode

	loginsDir string // Empty if the user has no home.

	mu          sync.Mutex // Guards what follows.
	authorities []string   // The files ca.crt among the keys.
	histories   []string   // See AddHistories.
	hasCallers  bool       // See ServeOthers.
}

// New returns a Machine with the logins that the user saves. The caller must close it.
func New() *Machine {
	m := new(Machine)
	if file, err := logins.PathOf(logins.ClustersFile); err == nil {
		m.loginsDir = filepath.Dir(file)
		m.Add(file)
		m.AddPlaces(m.loginsDir) // A login replaces the file, and so would remove a cover of that alone.
	}
	return m
}

// KeyFiles returns the secret files that a directory of keys may have.
func KeyFiles(dir string) (files []string) {
	for _, name := range []string{keys.Node, keys.Registrar, keys.Tokens, "tls.key", "ca.key"} {
		files = append(files, filepath.Join(dir, name))
	}
	return files
}

// AddKeys adds a directory of keys, unless dir is empty. Jobs may still read its ca.crt, with which they verify servers.
func (m *Machine) AddKeys(dir string) {
	if dir == "" {
		return
	}
	m.Add(dir)
	if _, err := os.Stat(dir); err == nil {
		m.Add(KeyFiles(dir)...) // Jobs may need the rest of the directory, or these may be links that lead out of it.
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if file := filepath.Join(dir, "ca.crt"); !slices.Contains(m.authorities, file) {
		m.authorities = append(m.authorities, file)
	}
}

// AddHistories notes a directory below which registrars may keep histories, for [Machine.AddWork].
func (m *Machine) AddHistories(root string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.histories = append(m.histories, root)
}

// AddWork adds paths, which have the arguments and results of all owners, and the histories that exist by now. An empty
// directory is not worth the price of Landlock.
func (m *Machine) AddWork(paths ...string) {
	m.Add(paths...)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, root := range m.histories {
		if entries, _ := os.ReadDir(root); len(entries) > 0 { // After an error, jobs could not list it either.
			m.Add(root)
		}
	}
}

// ServeOthers says that the jobs may come from others than the user of the node, who can read the secrets anyway. Only that
// is worth the price of Landlock, or a warning.
func (m *Machine) ServeOthers() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hasCallers = true
}

// ServesOthers reports whether [Machine.ServeOthers] has been called.
func (m *Machine) ServesOthers() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.hasCallers
}

// Variables returns the names of the variables that may have a secret of Tandem, or the path of one.
func Variables() (names []string) {
	for _, name := range []string{"TANDEM_TOKEN", "TANDEM_JOIN_TOKEN", "TANDEM_SECRET", "TANDEM_DATABASE"} {
		names = append(names, name, name+"_FILE")
	}
	const cluster = "TANDEM_CLUSTER" // The URL of a NATS server may have a password.
	if url := os.Getenv(cluster); address.Strip(url) != url {
		names = append(names, cluster)
	}
	return names
}

// Named is what the settings of a pool give its jobs. Paths may be empty.
type Named struct {
	Logins []string // The names of saved clusters.
	Keys   []string // Directories of keys.
	Files  []string // Files with a token, or with credentials.
	Needed []string // The working directory and the program.
}

// HidingFor returns what hides the secrets from jobs that get n, or nil if nothing does. m may be nil.
func (m *Machine) HidingFor(n Named) *process.Hiding {
	if m == nil || m.Mode == Off {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	h := &process.Hiding{Secrets: &m.Secrets, Needed: n.Needed, Lent: n.Keys, Shown: slices.Concat(n.Files, m.authorities)}
	h.AvoidsLandlock = !m.hasCallers && m.Mode != Insist
	if slices.Contains(n.Logins, logins.LocalName) {
		local, _, _ := logins.RunningLocal() // Jobs report a damaged file.
		h.Lent = append(slices.Clip(h.Lent), local.Keys)
	}
	if m.loginsDir != "" {
		h.StandIn = &process.StandIn{Dir: m.loginsDir, Files: func() map[string][]byte { return logins.Redacted(n.Logins) }}
		if namesSaved(n.Logins) {
			h.StandIn.Otherwise = filepath.Join(m.loginsDir, logins.ClustersFile)
		}
	}
	return h
}

// namesSaved reports whether one of names is that of a saved cluster.
func namesSaved(names []string) bool {
	all, _ := logins.Load() // Jobs could not use a damaged file either.
	return slices.ContainsFunc(names, func(name string) bool {
		_, ok := all.Clusters[name]
		return ok
	})
}
