package postgres

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/internal/base/usertext"
)

// An Address says where a database is, and how to log in. Printing it shows no password.
type Address struct {
	// Reread returns the URL as it is now. If it is set, a store follows changes.
	Reread func() (string, error)

	password string // From $PGPASSWORD, which the caller may remove.
	url      atomic.Pointer[parsedURL]
}

// A parsedURL is a URL with the contents of the files that it names.
type parsedURL struct {
	text string
	cfg  *pgx.ConnConfig
}

// ParseAddress reads a URL, or keywords with values, as libpq does, with its variables and files.
func ParseAddress(text string) (*Address, error) { return parseAddress(text, os.Getenv("PGPASSWORD")) }

// parseAddress parses a URL, or keywords with values. password applies if text has none.
func parseAddress(text, password string) (*Address, error) {
	cfg, err := parseConfig(usertext.Clean(text), password)
	if err != nil {
		return nil, err
	}
	cfg.Password = cmp.Or(cfg.Password, password)
	a := &Address{password: password}
	a.url.Store(&parsedURL{text, cfg})
	return a, nil
}

// fresh returns a copy of the connection settings, after parsing the URL again to reread its files of passwords and
// certificates. While a file is missing or half written, the last good contents count.
func (a *Address) fresh() *pgx.ConnConfig {
	last := a.url.Load()
	if again, err := parseAddress(last.text, a.password); err == nil {
		next := again.url.Load()
		// A missing or half-written password file causes no error, but may yield no password.
		next.cfg.Password = cmp.Or(next.cfg.Password, last.cfg.Password)
		// If another goroutine stored a URL meanwhile, that one wins.
		a.url.CompareAndSwap(last, next)
	}
	return a.url.Load().cfg.Copy()
}

// Tables returns a text that also differs between the schemas of one database. It has no password.
func (a *Address) Tables() string {
	cfg := a.url.Load().cfg
	return fmt.Sprintln(a, cfg.User, cfg.RuntimeParams["options"], cfg.RuntimeParams["search_path"])
}

// String returns the host, the port and the name of the database.
func (a *Address) String() string {
	cfg := a.url.Load().cfg
	return net.JoinHostPort(cfg.Host, strconv.Itoa(int(cfg.Port))) + "/" + cfg.Database
}
