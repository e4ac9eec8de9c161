package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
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

// errMalformed has no part of the address, because any part of a malformed one may be its password (P10).
var errMalformed = errors.New("want postgres://USER:PASSWORD@HOST:PORT/DATABASE with parameters such as ?sslmode=verify-full; " +
	"write special characters in its parts with a percent sign, such as %40 for @ and %2F for /")

// The parameters that pgx does not know.
var (
	// passed go to the server.
	passed = []string{"options", "search_path", "application_name", "timezone"}
	// ignored are those of libpq that executors set themselves, or that change neither the server nor the protection.
	ignored = []string{
		"keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count", "tcp_user_timeout", "client_encoding",
		"fallback_application_name", "sslcompression", "gsslib", "gssdelegation", "load_balance_hosts",
	}
	// unsupported are the others of libpq.
	unsupported = []string{
		"hostaddr", "replication", "gssencmode", "requiressl", "requirepeer", "sslcrl", "sslcrldir", "sslkeylogfile",
		"ssl_min_protocol_version", "ssl_max_protocol_version", "scram_client_key", "scram_server_key",
		"oauth_issuer", "oauth_client_id", "oauth_client_secret", "oauth_scope",
	}
)

// ParseAddress reads a URL as libpq does, with its variables and files.
func ParseAddress(text string) (*Address, error) { return parseAddress(text, os.Getenv("PGPASSWORD")) }

// parseAddress parses a PostgreSQL URL. password applies if the URL has none. Unknown and unsupported parameters are
// refused, and harmless ones of libpq are dropped. Errors never quote a malformed URL, because any part of it may be
// the password.
func parseAddress(text, password string) (*Address, error) {
	scheme, rest, _ := strings.Cut(strings.TrimSpace(text), "://")
	if scheme != "postgres" && scheme != "postgresql" {
		return nil, errMalformed
	}
	// The last @ ends the credentials. Earlier ones belong to them, and are escaped.
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		if strings.ContainsAny(rest[:at], "/?#") { // The rest of a password would be taken for a host or a database.
			return nil, errMalformed
		}
		rest = strings.ReplaceAll(rest[:at], "@", "%40") + rest[at:]
	}
	// An empty passfile parameter keeps pgx from reading ~/.pgpass, over which password takes precedence.
	if password != "" {
		path, query, _ := strings.Cut(rest, "?")
		rest = path + "?" + strings.TrimLeft(strings.TrimRight(query, "&")+"&passfile=", "&")
	}
	cfg, err := pgx.ParseConfig(scheme + "://" + rest)
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("a file that it names: %w", file)
	}
	if err != nil {
		return nil, errMalformed
	}
	// RuntimeParams has the parameters that pgx does not know, and would send to the server. Only those in passed, such
	// as search_path, may go there.
	for name, value := range cfg.RuntimeParams {
		if slices.Contains(passed, name) {
			continue
		}
		switch {
		// GSS encryption is not supported, so only the modes that work without it are harmless.
		case slices.Contains(ignored, name), name == "gssencmode" && (value == "disable" || value == "prefer"):
			delete(cfg.RuntimeParams, name)
		case slices.Contains(unsupported, name):
			return nil, fmt.Errorf("its parameter %s is not supported; remove it", name)
		default: // The server would quote it, and it may be the rest of a password.
			return nil, errMalformed
		}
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
