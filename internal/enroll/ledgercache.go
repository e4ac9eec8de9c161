package enroll

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// A ledgerCache reads the ledger only when its file has changed, so that a stranger's request costs little (E8). It does
// without the lock of the file, so that strangers cannot hold up a revocation.
type ledgerCache struct {
	mu     sync.Mutex // Guards what follows, and is held during a read.
	info   fs.FileInfo
	ledger *Ledger
}

// read returns the ledger in dir, which the caller must not modify.
func (c *ledgerCache) read(dir string) (*Ledger, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info, err := os.Stat(filepath.Join(dir, ledgerFile)) // The read reports its error.
	// Each change replaces the file.
	if err == nil && c.info != nil && os.SameFile(info, c.info) && info.Size() == c.info.Size() && info.ModTime().Equal(c.info.ModTime()) {
		return c.ledger, nil
	}
	l, err := readFile(dir, ledgerFile, parseLedger)
	if err != nil {
		return nil, err
	}
	c.info, c.ledger = info, &l
	return c.ledger, nil
}
