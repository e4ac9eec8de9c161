// Package vault keeps the keys, tokens and machines of copies without state in their database, where only their secret
// opens them.
//
// One row has the content, sealed with a random data key. Another has that key, sealed with each secret of each
// running copy. Both change only if nobody has written since they were read.
//
// # Rules
//
//	V1  Of several copies that find the vault empty, one fills it, and the others open that.
//	V2  The database has no secret, and nothing of the content in the clear.
//	V3  The secrets of the copy that has last run open the vault.
//	V4  Once a copy runs, a secret that no running copy has opens it no more.
//	V5  A running copy puts back a vault that the database has lost.
//	V6  A secret opens what was sealed with the bytes of its file. The copy then seals with the secret itself.
package vault

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/trust/secret"
)

// The names of the rows.
const (
	sealsRow   = "seals"
	contentRow = "content"
)

// Why a vault does not open.
var (
	ErrEmpty       = errors.New("it has no keys")
	ErrWrongSecret = errors.New("the secret does not open its keys")
	errDamaged     = errors.New("its table tandem_shared is damaged, or has the keys of another cluster")
)

// A Vault is one copy's access to the content. [Vault.Keep] may run beside the other methods, which one goroutine at a
// time may call.
type Vault struct {
	db      *postgres.Shared
	dataKey []byte
	own     holding

	fingerprints []string // Those of the last claim.
	content      []byte   // As last read or written.
	version      int64    // Of content, or zero if that is unknown.
}

func newVault(db *postgres.Shared, secrets secret.Set, dataKey []byte) *Vault {
	return &Vault{db: db, dataKey: dataKey, own: holding{Copy: rand.Text(), Seals: sealsOf(dataKey, secrets), Proof: seal(dataKey, nil)}}
}

// Fill gives an empty vault the content of a cluster. isNew says that its keys have never been used. The errors are
// those of [postgres.Shared.Claim].
func Fill(ctx context.Context, db *postgres.Shared, secrets secret.Set, content []byte, fingerprints []string, isNew bool) error {
	dataKey := make([]byte, keySize)
	_, _ = rand.Read(dataKey) // It never fails.
	v := newVault(db, secrets, dataKey)
	v.content, v.fingerprints = content, fingerprints
	return v.fill(ctx, isNew)
}

func (v *Vault) fill(ctx context.Context, isNew bool) error {
	rows := map[string][]byte{sealsRow: must.Get(json.Marshal([]holding{v.own})), contentRow: seal(v.dataKey, v.content)}
	return v.db.Claim(ctx, postgres.Claim{Fingerprints: v.fingerprints, Rows: rows, IsNew: isNew})
}

// Open returns the vault in db and its content, and changes nothing. The error may match [ErrEmpty] or [ErrWrongSecret].
func Open(ctx context.Context, db *postgres.Shared, secrets secret.Set) (v *Vault, content []byte, err error) {
	all, _, err := loadSeals(ctx, db)
	if err != nil {
		return nil, nil, err
	}
	dataKey := findDataKey(all, slices.Concat(secrets, secrets.Undecoded()))
	if dataKey == nil {
		return nil, nil, blame(db, ErrWrongSecret)
	}
	v = newVault(db, secrets, dataKey)
	if content, err = v.read(ctx); errors.Is(err, ErrEmpty) {
		err = blame(db, errDamaged)
	}
	return v, content, err
}

func blame(db *postgres.Shared, cause error) error { return fmt.Errorf("database %v: %w", db, cause) }

func loadSeals(ctx context.Context, db *postgres.Shared) (all []holding, row postgres.SharedRow, err error) {
	switch row, err = db.Load(ctx, sealsRow, 0); {
	case err != nil:
		return nil, row, err
	case row.Version == 0:
		return nil, row, blame(db, ErrEmpty)
	case json.Unmarshal(row.Sealed, &all) != nil:
		return nil, row, blame(db, errDamaged)
	}
	return all, row, nil
}

// Claim checks that the other tables are those of the cluster with these fingerprints, and lets all secrets of this
// copy open the vault. The errors are those of [postgres.Shared.Claim].
func (v *Vault) Claim(ctx context.Context, fingerprints []string) error {
	v.fingerprints = fingerprints
	if err := v.db.Claim(ctx, postgres.Claim{Fingerprints: fingerprints}); err != nil {
		return err
	}
	return v.renew(ctx, true)
}

// Load returns the content, or nil if that is as it was last read or written.
func (v *Vault) Load(ctx context.Context) ([]byte, error) {
	content, err := v.read(ctx)
	if !errors.Is(err, ErrEmpty) {
		return content, err
	}
	if err := v.fill(ctx, false); err != nil && !errors.Is(err, postgres.ErrChanged) { // V5
		return nil, err
	}
	return v.read(ctx)
}

func (v *Vault) read(ctx context.Context) ([]byte, error) {
	row, err := v.db.Load(ctx, contentRow, v.version)
	switch {
	case err != nil:
		return nil, err
	case row.Version == 0:
		return nil, blame(v.db, ErrEmpty)
	case row.Version == v.version:
		return nil, nil
	}
	content, err := unseal(v.dataKey, row.Sealed)
	if err != nil {
		return nil, blame(v.db, errDamaged)
	}
	v.content, v.version = content, row.Version
	return content, nil
}

// Store replaces the content, unless that has changed since it was last read or written.
func (v *Vault) Store(ctx context.Context, content []byte) (isStored bool, err error) {
	version, err := v.db.Replace(ctx, contentRow, v.version, seal(v.dataKey, content))
	if err == nil {
		v.content, v.version = content, version
	}
	if errors.Is(err, postgres.ErrChanged) {
		return false, nil
	}
	return err == nil, err
}

// Keep says that this copy still has its secrets, until ctx is done.
func (v *Vault) Keep(ctx context.Context) {
	for sleep.For(ctx, renewInterval) == nil {
		_ = v.renew(ctx, true) // The reads of the content report a database that fails.
	}
}

// Leave says that this copy has stopped. Its secrets open the vault until another copy runs.
func (v *Vault) Leave(ctx context.Context) error { return v.renew(ctx, false) }

func (v *Vault) renew(ctx context.Context, isRunning bool) error {
	for {
		all, row, err := loadSeals(ctx, v.db)
		if err != nil {
			return err
		}
		if !isFor(all, v.dataKey) {
			return blame(v.db, errDamaged)
		}
		own := v.own
		if isRunning {
			own.Renewed = row.Now
		}
		_, err = v.db.Replace(ctx, sealsRow, row.Version, must.Get(json.Marshal(renewed(all, own, row.Now))))
		if !errors.Is(err, postgres.ErrChanged) {
			return err
		}
	}
}
