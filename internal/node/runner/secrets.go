package runner

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/secrets"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file decides what a node does about pools whose jobs could read the secrets of its machine.

const seeKeysAndJobs = `see "Keys and jobs" in docs/security.md`

// NoteSecrets adds the keys and credentials of c to its Secrets, if it has those.
func (c *Config) NoteSecrets() {
	if c.Secrets == nil {
		return
	}
	c.Secrets.AddKeys(c.Keys)
	c.Secrets.Add(c.Credentials)
	if c.Keys != "" || !c.IsLocal {
		c.Secrets.ServeOthers()
	}
}

// hideWork keeps jobs from the files with the work of other owners. A registrar on this machine has its history by now,
// because the node has joined. Without keys or credentials, jobs could just ask the cluster for all of it.
func (n *Node) hideWork() {
	c := &n.cfg
	if c.Secrets == nil || c.Keys+c.Credentials == "" {
		return
	}
	paths := []string{n.notesDir, c.RunLogDir}
	if dir := c.Notes.ClusterDir; dir != "" { // That of tandem local also has the history, and jobs may need its other files.
		paths = append(paths, dir, filepath.Join(dir, "history.db"))
	}
	c.Secrets.AddWork(paths...)
}

// admit returns the pools that the node runs, and logs what their jobs can read. It fails if the operator insists on hiding.
func (n *Node) admit(pools poolset.Configs) (poolset.Configs, error) {
	admitted := maps.Clone(pools)
	var closed, closing []string
	for _, name := range slices.Sorted(maps.Keys(pools)) {
		cfg := pools[name]
		cfg.Secrets = n.cfg.Secrets
		if cfg.Secrets == nil || cfg.Secrets.Mode == secrets.Off {
			n.warnOfVisibleKeys(name, cfg)
			continue
		}
		o := cfg.Outlook()
		closed = append(closed, o.Closed...)
		closing = append(closing, o.Closing...)
		if o.LacksStandIn && cfg.Secrets.ServesOthers() {
			// Log: The pool names a saved login, and this machine has no namespace that could show the jobs only that one. Give
			// the pool `TANDEM_GATEWAY` and `TANDEM_TOKEN` instead.
			n.log.Warn("jobs can read all saved logins", slog.String("pool", name), slog.String("reason", "give the pool a TANDEM_TOKEN in place of a login; "+seeKeysAndJobs))
		}
		if len(o.Exposed) == 0 {
			continue
		}
		exposure := fmt.Errorf("%s cannot be hidden from its jobs: %w", o.Exposed[0], o.Why)
		switch {
		case cfg.Secrets.Mode == secrets.Insist:
			return nil, usererr.Errorf(usererr.Failed, "give the pool a user that cannot read it, or leave out --hide-keys; "+seeKeysAndJobs, "pools.%s: %w", name, exposure)
		case n.cfg.IsServer && cfg.User == "":
			delete(admitted, name)
			// Log: The server [cannot hide its keys](security.md#keys-and-jobs) from the jobs of that `pool`, and `error` says why. It
			// serves without the pool.
			n.log.Error("pool refused", slog.String("pool", name), slog.Any("error", exposure),
				slog.String("reason", "give the pool a user, or run it on another machine with tandem join; "+seeKeysAndJobs))
		case cfg.Secrets.ServesOthers():
			n.warnOfKeys(name, exposure)
		}
	}
	n.warnOfClosed(closed, closing)
	return admitted, nil
}

// warnOfVisibleKeys warns if the jobs of a pool can read the node's keys, although nothing was to hide them.
func (n *Node) warnOfVisibleKeys(name string, cfg pool.Config) {
	files := []string{n.cfg.Credentials}
	if n.cfg.Keys != "" {
		files = append(secrets.KeyFiles(n.cfg.Keys), files...)
	}
	if i := slices.IndexFunc(files, func(file string) bool { return file != "" && cfg.JobsCanRead(file) }); i >= 0 {
		n.warnOfKeys(name, errors.New(files[i]+" is not hidden, because of --hide-keys=false"))
	}
}

func (n *Node) warnOfKeys(name string, why error) {
	// Log: They are [not hidden](security.md#keys-and-jobs), and `error` says why. Whoever may use that `pool` may be able to
	// take over the cluster, so [give the pool a user](pools.md#rights-of-jobs).
	n.log.Warn("jobs can read the keys of this node", slog.String("pool", name), slog.Any("error", why),
		slog.String("reason", "give the pool a user that cannot; "+seeKeysAndJobs))
}

// warnOfClosed names the directories that Landlock closes to jobs, if there are any, and the hidden paths that close them.
func (n *Node) warnOfClosed(dirs, hidden []string) {
	if len(dirs) == 0 {
		return
	}
	list := func(paths []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(paths))), ", ")
	}
	// Log: The machine [hides its keys by Landlock](security.md#where-namespaces-are-forbidden), and these directories are above
	// them. Jobs can use all that is already there.
	n.log.Warn("jobs cannot create files directly in some directories",
		slog.String("reason", list(dirs)+" are above the hidden "+list(hidden)+"; if jobs need that, "+seeKeysAndJobs))
}
