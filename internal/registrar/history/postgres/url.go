package postgres

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// This file reads the address of a database with pgx. No error has a part of that address, or an error of pgx about it,
// because any part of a malformed one may be its password (P10).

const wantURL = "want postgres://USER:PASSWORD@HOST:PORT/DATABASE"

var (
	errForm = errors.New(wantURL + ", or keywords like host=HOST dbname=DATABASE; it begins with something else, " +
		"such as another scheme, the name of a driver or a variable, or a quote without its pair")
	errLines     = errors.New(wantURL + " in one line, but it has several")
	errMalformed = errors.New(wantURL + " with parameters such as ?sslmode=verify-full; " +
		"write special characters in its parts with a percent sign, such as %40 for @ and %2F for /")
	errKeywords = errors.New("want KEYWORD=VALUE with spaces between the pairs; write a value that is empty or has spaces in single quotes")
	errSplit    = errors.New("the parameter after its password is unknown, and may be a part of that; " +
		"write & and spaces in a password as %26 and %20 in a URL, and in single quotes otherwise, or make the password the last parameter")
)

// Parameters by what happens to them. All others are settings of the server, which names those that it does not know.
var (
	// keywords are read by pgx.
	keywords = []string{
		"host", "port", "dbname", "database", "user", "password", "passfile", "connect_timeout", "sslmode", "sslkey", "sslcert",
		"sslcertmode", "sslrootcert", "sslnegotiation", "sslpassword", "sslsni", "target_session_attrs", "service", "channel_binding",
		"require_auth",
	}
	// ignored are those that executors set themselves, or that change neither the server nor the protection.
	ignored = []string{
		"keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count", "tcp_user_timeout", "client_encoding",
		"fallback_application_name", "sslcompression", "gsslib", "gssdelegation", "load_balance_hosts",
		"pool_max_conns", "pool_min_conns", "pool_min_idle_conns", "pool_max_conn_lifetime", "pool_max_conn_lifetime_jitter",
		"pool_max_conn_idle_time", "pool_health_check_period", "pool_ping_timeout",
	}
	// unsupported are the others of libpq.
	unsupported = []string{
		"hostaddr", "replication", "gssencmode", "requiressl", "requirepeer", "sslcrl", "sslcrldir", "sslkeylogfile",
		"ssl_min_protocol_version", "ssl_max_protocol_version", "scram_client_key", "scram_server_key",
		"oauth_issuer", "oauth_client_id", "oauth_client_secret", "oauth_scope",
	}
	// usual are settings of the server that cannot be mistaken for the rest of a password.
	usual = []string{
		"options", "search_path", "application_name", "timezone", "datestyle", "role", "statement_timeout", "lock_timeout",
		"idle_in_transaction_session_timeout", "default_transaction_isolation",
	}
)

// rightValues has values that pgx accepts for the parameters that it checks.
var rightValues = [][]string{
	{"port=5432"},
	{"connect_timeout=1"},
	{"sslmode=prefer"},
	{"sslcertmode=allow"},
	{"sslrootcert=system", "sslmode=verify-full"},
	{"sslcert=", "sslkey="},
	{"target_session_attrs=any"},
	{"channel_binding=prefer"},
	{"require_auth=none"},
	{"min_protocol_version=3.0", "max_protocol_version=latest"},
	{"default_query_exec_mode=exec"},
	{"statement_cache_capacity=1"},
	{"description_cache_capacity=1"},
}

var (
	namesDatabase = lazy.Regexp(`(^|\s)(host|hostaddr|port|dbname|database|user|service)\s*=`)
	settingName   = lazy.Regexp(`^[A-Za-z_][\w.]*$`)
)

// parseConfig returns the settings in text. password takes precedence over ~/.pgpass.
func parseConfig(text, password string) (*pgx.ConnConfig, error) {
	text, err := prepare(text, password)
	if err != nil {
		return nil, err
	}
	cfg, err := pgx.ParseConfig(text)
	if err != nil {
		return nil, explainParse(text, err)
	}
	if hasMisplacedPassword(cfg) {
		return nil, errSyntax(text)
	}
	given := cfg.RuntimeParams
	cfg.RuntimeParams = make(map[string]string)
	// The server ignores the case of names. Capitals come last, so that a TimeZone overrides the timezone from $PGTZ.
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(given))) {
		isPassed, err := checkParameter(text, name, given[name])
		if err != nil {
			return nil, err
		}
		if isPassed {
			cfg.RuntimeParams[strings.ToLower(name)] = given[name]
		}
	}
	return cfg, nil
}

func isURL(text string) bool {
	return strings.HasPrefix(text, "postgres://") || strings.HasPrefix(text, "postgresql://")
}

// prepare returns text as pgx needs it.
func prepare(text, password string) (string, error) {
	if !isURL(text) {
		if !namesDatabase().MatchString(text) || strings.Contains(strings.Fields(text)[0], "://") {
			return "", errForm
		}
		if password == "" { // An empty one would replace that of a service file.
			return text, nil
		}
		return "password='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(password) + "' " + text, nil
	}
	if strings.Contains(text, "\n") {
		return "", errLines
	}
	scheme, rest, _ := strings.Cut(text, "://")
	login := rest[:endOfLogin(rest)]
	rest = rest[len(login):]
	if place, _, _ := strings.Cut(rest, "?"); strings.Contains(place, "@") { // A password with a slash would name a host and a database.
		return "", errMalformed
	}
	text = scheme + "://" + strings.Replace(login, "@", "%40", strings.Count(login, "@")-1) + rest
	if password != "" {
		text = with(text, "passfile=")
	}
	return text, nil
}

// endOfLogin returns the length of USER:PASSWORD@ at the start of rest. Unlike for libpq, those may have an @ of their own.
func endOfLogin(rest string) int {
	rest, _, _ = strings.Cut(rest, "/")
	user, after, ok := strings.Cut(rest, "@")
	if !ok {
		return 0
	}
	after, _, _ = strings.Cut(after, "?")
	return len(user) + len("@") + strings.LastIndex(after, "@") + 1
}

// with returns text with further parameters, which override those that it has.
func with(text string, pairs ...string) string {
	if !isURL(text) {
		return text + " " + strings.ReplaceAll(strings.Join(pairs, " ")+" ", "= ", "='' ")
	}
	_, rest, _ := strings.Cut(text, "://")
	text = strings.TrimRight(text, "&")
	switch _, query, hasQuery := strings.Cut(strings.TrimRight(rest[endOfLogin(rest):], "&"), "?"); {
	case !hasQuery:
		text += "?"
	case query != "":
		text += "&"
	}
	return text + strings.Join(pairs, "&")
}

// explainParse says why pgx has refused text with err. A parameter is at fault if a right value for it mends text.
func explainParse(text string, err error) error {
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("a file that it names: %w", file)
	}
	for _, pairs := range rightValues {
		if _, err := pgx.ParseConfig(with(text, pairs...)); err == nil {
			name, _, _ := strings.Cut(pairs[0], "=")
			return fmt.Errorf("its %s is not valid, or does not fit its other parameters", name)
		}
	}
	if strings.Contains(text, "service=") {
		return errors.New("its service is not in ~/.pg_service.conf or $PGSERVICEFILE, or is not valid")
	}
	return errSyntax(text)
}

func errSyntax(text string) error {
	if isURL(text) {
		return errMalformed
	}
	return errKeywords
}

// hasMisplacedPassword reports whether a value that errors may show has taken in the password, as in "user= password=x".
func hasMisplacedPassword(cfg *pgx.ConnConfig) bool {
	shown := slices.AppendSeq([]string{cfg.Host, cfg.User, cfg.Database}, maps.Values(cfg.RuntimeParams))
	for _, other := range cfg.Fallbacks {
		shown = append(shown, other.Host)
	}
	all := strings.ToLower(strings.Join(shown, " "))
	return strings.Contains(all, "password=") || strings.Contains(all, "postgres://") || strings.Contains(all, "postgresql://")
}

// checkParameter reports whether a parameter of text that pgx does not know goes to the server, which may quote it.
func checkParameter(text, name, value string) (isPassed bool, err error) {
	switch lower := strings.ToLower(name); {
	case slices.Contains(usual, lower):
		return true, nil
	// GSS encryption is not supported, so only the modes that work without it are harmless.
	case slices.Contains(ignored, lower), lower == "gssencmode" && (value == "disable" || value == "prefer"):
		return false, nil
	case slices.Contains(unsupported, lower):
		return false, fmt.Errorf("its parameter %s is not supported; remove it", lower)
	case slices.Contains(keywords, lower):
		return false, fmt.Errorf("write its parameter %s in small letters", lower)
	case !settingName().MatchString(name), isURL(text) && strings.Contains(value, "@") && strings.Contains(text, value):
		return false, errSyntax(text)
	case regexp.MustCompile(`password\s*=\s*[^'&\s][^&\s]*[&\s]+` + regexp.QuoteMeta(name) + `\s*=`).MatchString(text):
		return false, errSplit
	}
	return true, nil
}
