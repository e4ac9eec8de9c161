package enroll

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A State is the directory of keys of a server. The server and commands may use it at the same time.
type State struct {
	dir       string
	authority issuer.Authority

	registrarKeys, nodeKeys *keys.Keyring

	stored fileCache[Ledger] // Without its machines.
	roster fileCache[Roster]
	logins fileCache[[]string]
	owners fileCache[map[string]bool]
	listed fileCache[[]string] // The names in the file of tokens.

	mirror *mirror // It is nil unless the server is a copy without state.
}

// IsServer reports whether stateDir is that of a server, even if it is damaged.
func IsServer(stateDir string) bool {
	return checkKeys(KeysIn(stateDir), ledgerFile, "a server") == nil
}

// Open returns the state of the server in stateDir. The error matches [ErrNoState] if there is none.
func Open(stateDir string) (s *State, err error) {
	s = &State{dir: KeysIn(stateDir)}
	if err := checkKeys(s.dir, ledgerFile, "a server"); err != nil {
		return nil, err
	}
	if s.authority.Cert, err = readFile(s.dir, caFile, parseCertificate); err != nil {
		return nil, err
	}
	if s.authority.Key, err = readFile(s.dir, caKeyFile, issuer.ParseKey); err != nil {
		return nil, err
	}
	if s.registrarKeys, err = keys.OpenKeyring(s.dir, keys.Registrar); err != nil {
		return nil, err
	}
	if s.nodeKeys, err = keys.OpenKeyring(s.dir, keys.Node); err != nil {
		return nil, err
	}
	if _, err := s.roster.get(s.dir, rosterFile, readRoster); err != nil {
		return nil, err
	}
	return s, nil
}

// Create makes the state of a server in stateDir, which has none. If grant is nil, the cluster is new. Otherwise grant
// is the answer to a server token.
func Create(stateDir string, grant *Grant) (*State, error) {
	err := createKeys(KeysIn(stateDir), func(dir string) error {
		if err := keys.Create(dir); err != nil {
			return err
		}
		key, err := issuer.NewKey()
		if err != nil {
			return err
		}
		files := map[string]string{keyFile: string(key), ledgerFile: string(encodeJSON(Ledger{Version: formatVersion}))}
		// That replaces the token in plain text, which no ledger would know. The file must have at least one.
		files[keys.Tokens] = "# The server adds and removes tokens here. Nobody has the first.\nobserve sha256:" + hashOf(rand.Text()) + "\n"
		if grant == nil {
			files[ownersFile] = defaultOwners
			files[ledgerFile] = string(encodeJSON(Ledger{Version: formatVersion, Owners: OwnerList{Lines: files[ownersFile]}}))
			return errors.Join(keys.AddAuthority(dir), writeFiles(dir, files))
		}
		files[caFile] = grant.Authority
		files[caKeyFile] = grant.AuthorityKey
		files[keys.Node] = grant.NodeKey
		files[keys.Registrar] = grant.RegistrarKey
		if err := writeFiles(dir, files); err != nil {
			return err
		}
		_, err = (&State{dir: dir}).merge(grant.Ledger)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("make the keys of the cluster: %w", err)
	}
	return Open(stateDir)
}

// Pin returns the pin of the cluster.
func (s *State) Pin() Pin { return pinOf(s.authority.Cert) }

// Authority returns the certificate of the cluster's authority, in PEM.
func (s *State) Authority() string { return string(issuer.Encode(s.authority.Cert.Raw)) }

// ErrNeverReady says that a server has no address yet.
var ErrNeverReady = errors.New("the server has never been ready")

// storedSelf returns the server that has last started with these keys, here or elsewhere.
func (s *State) storedSelf() (Server, error) {
	self, err := readFile(s.dir, selfFile, func(text []byte) (self Server, err error) {
		err = json.Unmarshal(text, &self)
		return self, err
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = ErrNeverReady
	}
	return self, err
}

// Roster returns the machines as they are now. If their file has been damaged, those of before count, and the upkeep
// reports that.
func (s *State) Roster() *Roster {
	r, _ := s.roster.get(s.dir, rosterFile, readRoster) // Open has read one.
	return r
}

// storedLedger returns the tokens and servers as they are now, which the caller must not modify.
func (s *State) storedLedger() (*Ledger, error) { return s.stored.get(s.dir, ledgerFile, readLedger) }

// Ledger returns the tokens, servers and machines that this server knows.
func (s *State) Ledger() (Ledger, error) { return s.update(func(*Ledger) error { return nil }) }

// Mint makes a token like t, and returns its text, of which the server keeps only a hash.
func (s *State) Mint(t Token) (text string, minted Token, err error) {
	if text, err = keys.NewSecret(cmp.Or(t.Owner, string(t.Kind))); err != nil {
		return "", t, err
	}
	text += "." + string(s.Pin())
	t.Hash = hashOf(text)
	t.Created = time.Now().UTC().Truncate(time.Second)
	_, err = s.update(func(l *Ledger) error {
		if len(l.Tokens) >= maxTokens {
			return fmt.Errorf("the cluster has %d tokens already", maxTokens)
		}
		l.Tokens = append(l.Tokens, t)
		return nil
	})
	return text, t, err
}

// Revoke revokes the tokens that have which as their id, owner or text, and returns them. by is for the log.
func (s *State) Revoke(which, by string) (revoked []Token, err error) {
	_, err = s.update(func(l *Ledger) error {
		revoked = l.revoke(which, by)
		return nil
	})
	return revoked, err
}

// Forget takes the server with that name off the list, until it starts again.
func (s *State) Forget(name string) error {
	_, err := s.update(func(l *Ledger) error {
		if !l.forget(name) {
			return fmt.Errorf("the cluster has no server called %q", name)
		}
		return nil
	})
	return err
}

// AwaitReload returns when all parts of the server use its latest login tokens, or ctx is done.
func (s *State) AwaitReload(ctx context.Context) {
	const recent = 5 * keys.ReloadInterval // A file gets its time before it is synced and renamed.
	if info, err := os.Stat(filepath.Join(s.dir, keys.Tokens)); err != nil || time.Since(info.ModTime()) < recent {
		_ = sleep.For(ctx, keys.ReloadInterval) // The caller has ctx.
	}
}

// merge adds the ledger of another server, and returns the result.
func (s *State) merge(other *Ledger) (Ledger, error) {
	if err := other.check(); err != nil {
		return Ledger{}, fmt.Errorf("the ledger of another server: %w", err)
	}
	if s.IsShared() { // The table of copies has the servers. Another ledger could bring back one that is gone.
		other = withoutServers(*other)
	}
	return s.updateFiles(func(l *Ledger) error {
		*l = l.merge(other, time.Now())
		return nil
	})
}

func readLedger(dir string) (*Ledger, error) {
	l, err := readFile(dir, ledgerFile, parseLedger)
	return &l, err
}

// encodeStored returns the content of ledger.json.
func encodeStored(l Ledger) []byte {
	l.Machines, l.Logins = nil, nil
	return encodeJSON(l)
}

func parseLedger(text []byte) (l Ledger, err error) {
	if err := json.Unmarshal(text, &l); err != nil {
		return l, err
	}
	return l, l.check()
}

// update applies change to the ledger. A copy without state first stores the result in its database (E21).
func (s *State) update(change func(*Ledger) error) (Ledger, error) {
	if s.IsShared() {
		change = s.storing(change)
	}
	return s.updateFiles(change)
}

// updateFiles applies change to the ledger, and makes the files of tokens, owners and logins agree with the result (E5, E18, E19).
func (s *State) updateFiles(change func(*Ledger) error) (Ledger, error) {
	lock, err := s.lock()
	if err != nil {
		return Ledger{}, err
	}
	defer lock.Close() //nolint:errcheck // Nothing was written.
	l, err := readFile(s.dir, ledgerFile, parseLedger)
	if err != nil {
		return l, err
	}
	roster, err := s.roster.get(s.dir, rosterFile, readRoster)
	if err != nil {
		return l, err
	}
	l.Machines = slices.Clone(roster.Machines)
	before := encodeStored(l)
	isListed, err := keys.ListedTokens(s.dir)
	if err != nil {
		return l, err
	}
	for i := range l.Tokens {
		t := &l.Tokens[i]
		if t.Kind == Login && !isListed(t.listed().Hash) {
			t.revoke(byEdit)
		}
	}
	l.Owners = s.editedOwners(l.Owners)
	ownersInFile := l.Owners.Lines
	if err := change(&l); err != nil {
		return l, err
	}
	l = l.merge(new(Ledger), time.Now())
	// A failure must not hold up a revocation. The upkeep reports it.
	_ = s.rememberLogins(&l)
	if !slices.Equal(l.Machines, roster.Machines) {
		if err := writeFile(s.dir, rosterFile, encodeJSON(Roster{Version: formatVersion, Machines: l.Machines})); err != nil {
			return l, err
		}
	}
	// The file comes before the ledger. In the other order, a crash would make the old owners look like an edit.
	if l.Owners.Lines != ownersInFile {
		if err := writeFile(s.dir, ownersFile, []byte(l.Owners.Lines)); err != nil {
			return l, err
		}
	}
	after := encodeStored(l)
	if bytes.Equal(before, after) {
		return l, nil
	}
	// The file of tokens comes first. In the other order, a crash would make a new token look deleted.
	if err := s.listTokens(&l, isListed); err != nil {
		return l, err
	}
	return l, writeFile(s.dir, ledgerFile, after)
}

// listTokens adds the new login tokens of l to the file of tokens, and removes the revoked ones.
func (s *State) listTokens(l *Ledger, isListed func(keys.Hash) bool) error {
	var add []keys.Listed
	var remove []keys.Hash
	for _, t := range l.Tokens {
		if t.Kind != Login {
			continue
		}
		switch listed := t.listed(); {
		case t.IsRevoked:
			remove = append(remove, listed.Hash)
		case !isListed(listed.Hash):
			add = append(add, listed)
		}
	}
	if len(add) == 0 && !slices.ContainsFunc(remove, isListed) {
		return nil
	}
	return keys.EditTokens(s.dir, add, remove)
}

// lockTimeout is how long a change waits for that of another process.
const lockTimeout = 10 * time.Second

// lock keeps other goroutines and processes from changing the files, until the result is closed.
func (s *State) lock() (io.Closer, error) {
	dir, err := statedir.Open(s.dir)
	if err != nil {
		return nil, err
	}
	return dir.File(ledgerFile).AwaitLock(lockTimeout)
}

// SelfIn returns the address of the server with that state directory, without reading its keys.
func SelfIn(stateDir string) (Server, error) { return (&State{dir: KeysIn(stateDir)}).Self() }
