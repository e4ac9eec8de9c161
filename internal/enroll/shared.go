package enroll

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file keeps the directory of a copy without state like its database (E21). To the ledger, the database is one
// more server.

// storeTimeout is how long a change waits for the database. Others wait for its lock meanwhile, up to lockTimeout.
const storeTimeout = 4 * time.Second

// A Vault keeps the content of a directory of keys for all copies. Its methods are called one at a time.
type Vault interface {
	// Load returns the content, or nil if that is as it was last read or written.
	Load(ctx context.Context) ([]byte, error)
	// Store replaces the content, unless that has changed since it was last read or written.
	Store(ctx context.Context, content []byte) (isStored bool, err error)
}

// A mirror is what a copy knows of its vault.
type mirror struct {
	vault Vault

	mu      sync.Mutex // Guards what follows, and the vault. The lock of the directory comes first.
	stored  content
	isAhead bool              // stored has news for the directory.
	base    map[string]string // The files as the directory last had them in common with the vault.

	unreadable error // Why stored is not what the vault has last returned.

	followed atomic.Pointer[time.Time] // The directory has all that the vault had then. Nil at first.
}

// IsShared reports whether the directory is that of a copy without state.
func (s *State) IsShared() bool { return s.mirror != nil }

// Fingerprints returns the values by which a database recognizes the cluster.
func (s *State) Fingerprints() []string { return keys.ClusterFingerprints(s.dir, s.registrarKeys) }

// Content returns what a [Vault] needs to take the place of this directory.
func (s *State) Content() (data []byte, err error) {
	_, err = s.updateFiles(func(l *Ledger) error {
		c, err := s.readContent(l)
		if err == nil {
			c.Files[keys.IDFile] = cmp.Or(c.Files[keys.IDFile], rand.Text()+"\n") // A backup has none.
			c.Names, err = s.names()
		}
		data = c.encode()
		return err
	})
	return data, err
}

// OpenShared makes the state of a copy in stateDir, which has none. data is the content that v has last returned.
func OpenShared(stateDir string, v Vault, data []byte) (*State, error) {
	c, err := parseContent(data)
	if err != nil {
		return nil, err
	}
	s, err := Create(stateDir, &Grant{
		Info:    Info{Authority: c.Files[caFile]},
		NodeKey: c.Files[keys.Node], RegistrarKey: c.Files[keys.Registrar], AuthorityKey: c.Files[caKeyFile], Ledger: &c.Ledger,
	})
	if err != nil {
		return nil, err
	}
	s.mirror = &mirror{vault: v, stored: c}
	_, err = s.updateFiles(func(l *Ledger) error {
		own, err := s.readContent(l)
		if err != nil {
			return err
		}
		return errors.Join(s.apply(&own, l), s.markLogged(l))
	})
	return s, err
}

// markLogged keeps a new copy from logging the tokens that an earlier one has logged.
func (s *State) markLogged(l *Ledger) error {
	all, err := (&tokenLog{dir: s.dir}).read(l.Tokens)
	if err != nil {
		return err
	}
	for _, t := range l.Tokens {
		switch isRevoked, isLogged := s.mirror.stored.Logged[t.Hash]; {
		case !isLogged:
			delete(all, t.Hash)
		case !isRevoked:
			made := all[t.Hash]
			made.RevokedBy = ""
			all[t.Hash] = made
		}
	}
	return writeFile(s.dir, loggedFile, encodeJSON(all))
}

// readContent returns what the directory has beside l, except for the names. The caller has the lock.
func (s *State) readContent(l *Ledger) (c content, err error) {
	c = content{Files: make(map[string]string), Ledger: *withoutServers(*l), Logged: make(map[string]bool)}
	for _, name := range sharedFiles {
		c.Files[name], err = readFile(s.dir, name, asText)
		if isOptional := name == keys.IDFile && errors.Is(err, fs.ErrNotExist); err != nil && !isOptional {
			return c, err
		}
	}
	c.Files[keys.Tokens] = handwritten(c.Files[keys.Tokens], l)
	for hash, t := range readLogged(s.dir) {
		c.Logged[hash] = t.RevokedBy != ""
	}
	return c, nil
}

// storing returns change, followed by the write of what it has changed to the vault.
func (s *State) storing(change func(*Ledger) error) func(*Ledger) error {
	return func(l *Ledger) error {
		before := encodeJSON(withoutServers(*l))
		if err := change(l); err != nil || bytes.Equal(before, encodeJSON(withoutServers(*l))) {
			return err
		}
		return s.exchange(context.Background(), l)
	}
}

// shareName makes the certificates of all copies valid for host, unless that is an address of this one.
func (s *State) shareName(host string) error {
	ip, _ := netip.ParseAddr(host) // A name yields none of the addresses.
	isOwn := host == HostName() || slices.Contains(issuer.OwnAddresses(), ip)
	names, err := s.names()
	if err != nil || isOwn || slices.Contains(names, host) {
		return err
	}
	_, err = s.updateFiles(func(l *Ledger) error { return s.exchange(context.Background(), l, host) })
	return err
}

// exchange gives the vault names and all that l and the directory have, and gives these all that the vault has. The
// caller has the lock of the directory.
func (s *State) exchange(ctx context.Context, l *Ledger, names ...string) error {
	ctx, stop := context.WithTimeout(ctx, storeTimeout)
	defer stop()
	own, err := s.readContent(l)
	if err != nil {
		return err
	}
	own.Names = names
	m := s.mirror
	m.mu.Lock()
	defer m.mu.Unlock()
	if !maps.Equal(own.Files, m.base) {
		if err := s.checkEdit(&own); err != nil {
			return err
		}
	}
	if err := m.store(ctx, &own); err != nil {
		// Only an admin and the log learn where the database is.
		busy := webcore.Problemf(http.StatusServiceUnavailable, "database", "its database has not confirmed the change").WithRetry(1)
		return fmt.Errorf("%w: %w", busy, err)
	}
	return s.apply(&own, l)
}

// checkEdit returns an error if no copy could start with the files of own. The caller has both locks.
func (s *State) checkEdit(own *content) error {
	for _, name := range []string{caFile, caKeyFile} { // No cluster can replace its authority.
		if own.Files[name] != s.mirror.base[name] {
			return fmt.Errorf("%s in %s was changed; restart this copy", name, s.dir)
		}
	}
	_, err := Open(s.stateDir())
	return err
}

// store returns nil when the vault has all of own. The caller has m.mu.
func (m *mirror) store(ctx context.Context, own *content) error {
	for m.unreadable == nil {
		next := m.stored.with(own, m.base, time.Now())
		data := next.encode()
		if bytes.Equal(data, m.stored.encode()) {
			return nil
		}
		isStored, err := m.vault.Store(ctx, data)
		if isStored {
			m.stored, m.isAhead = next, true
			return nil
		}
		if err == nil {
			err = m.load(ctx)
		}
		if err != nil {
			return err
		}
	}
	return m.unreadable
}

// load reads the vault. The caller has m.mu.
func (m *mirror) load(ctx context.Context) error {
	data, err := m.vault.Load(ctx)
	if data == nil {
		return cmp.Or(err, m.unreadable)
	}
	// The vault counts that as read, so a write would replace what this release does not understand.
	c, err := parseContent(data)
	m.unreadable = err
	if err == nil {
		m.stored, m.isAhead = c, true
	}
	return err
}

// apply gives l and the directory, which has own, what the vault has. The caller has both locks.
func (s *State) apply(own *content, l *Ledger) error {
	m := s.mirror
	files := maps.Clone(m.stored.Files)
	maps.DeleteFunc(files, func(name, text string) bool { return !slices.Contains(sharedFiles[:], name) || text == own.Files[name] })
	if next, ok := files[keys.Tokens]; ok {
		all, err := readFile(s.dir, keys.Tokens, asText)
		if err != nil {
			return err
		}
		files[keys.Tokens] = replaceLines(all, own.Files[keys.Tokens], next)
	}
	files[namesFile] = strings.Join(m.stored.Names, "\n") + "\n"
	if err := writeFiles(s.dir, files); err != nil {
		return err
	}
	m.base, m.isAhead = m.stored.Files, false
	*l = l.merge(&m.stored.Ledger, time.Now())
	return nil
}

// poll reads the vault, and reports whether it has news for the directory. It does without the lock of the directory,
// so that a database that is away holds up no reader.
func (m *mirror) poll(ctx context.Context) (isAhead bool, err error) {
	ctx, stop := context.WithTimeout(ctx, storeTimeout)
	defer stop()
	m.mu.Lock()
	defer m.mu.Unlock()
	err = m.load(ctx)
	return m.isAhead, err
}

// KeepShared follows the changes of other copies, and stores the edits of the directory, until ctx is done. host is
// that of the server's certificate.
func (s *Service) KeepShared(ctx context.Context, host string) {
	done := "" // The stamp of the files whose content the vault has.
	s.repeat(ctx, shareInterval, "keep tokens and machines in the database", func() (err error) {
		defer func(begun time.Time) {
			if err == nil {
				s.State.mirror.followed.Store(&begun)
			}
		}(time.Now())
		isAhead, err := s.State.mirror.poll(ctx)
		stamp := s.State.stamp() + stampOf(s.State.dir, keys.Node, keys.Registrar, loggedFile, namesFile)
		if err != nil || !isAhead && stamp == done {
			return err
		}
		done = ""
		if err := s.State.Flush(ctx); err != nil {
			return err
		}
		if err := errors.Join(s.change(func(*Ledger) error { return nil }), s.renew(host)); err != nil {
			return err
		}
		done = stamp
		s.expelRemoved()
		return nil
	})
}

// ledgerFor returns the stored ledger, to judge a token. A copy that has just started is not told of new tokens, so an
// unknown one waits for [Service.KeepShared]. It causes no request to the database, because anybody can send one.
func (s *State) ledgerFor(ctx context.Context, token string) (*Ledger, error) {
	for asked := time.Now(); ; {
		isCurrent := !s.IsShared() || s.mirror.hasFollowedSince(asked)
		if l, err := s.storedLedger(); err != nil || isCurrent || l.find(token) != nil {
			return l, err
		}
		if time.Since(asked) >= 2*shareInterval || sleep.For(ctx, shareInterval/10) != nil {
			return nil, webcore.Problemf(http.StatusServiceUnavailable, "database", "its database has not said whether the token is new").WithRetry(1)
		}
	}
}

// hasFollowedSince reports whether the directory has all that the vault had at t.
func (m *mirror) hasFollowedSince(t time.Time) bool {
	at := m.followed.Load()
	return at != nil && at.After(t)
}

// Flush makes the directory of a copy without state and its vault alike.
func (s *State) Flush(ctx context.Context) error {
	_, err := s.updateFiles(func(l *Ledger) error { return s.exchange(ctx, l) })
	return err
}

// Absorb adds the tokens, machines and names of another directory of the same cluster.
func (s *State) Absorb(other *State) error {
	theirs, err := other.Ledger()
	if err != nil {
		return err
	}
	names, err := other.names()
	if err != nil {
		return err
	}
	_, err = s.updateFiles(func(l *Ledger) error {
		*l = l.merge(withoutServers(theirs), time.Now())
		return s.exchange(context.Background(), l, names...)
	})
	return err
}
