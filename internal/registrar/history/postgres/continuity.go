package postgres

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A database that has lost commits shows runs as queued that have run (P8). So each commit of a leader term leaves a
// stamp, and each registrar remembers the highest one that it has seen. A leader term lasts only on the server where it
// has begun. The next server gets a leader term once the registrars have compared their stamps with it.

// Parts of statements.
const (
	// thisServer changes with each start of PostgreSQL. A connection to a pooler may outlast that.
	thisServer = `concat_ws('/', (date_part('epoch', pg_postmaster_start_time()) * 1e6)::bigint, current_database(), 'tandem_entries'::regclass::oid)`
	lastStamp  = `(SELECT coalesce(max(stamp), 0) FROM tandem_commits)`
	// addStamp adds a stamp that is at least $1.
	addStamp = `INSERT INTO tandem_commits SELECT greatest($1::bigint, ` + lastStamp + ` + 1, (date_part('epoch', clock_timestamp()) * 1e6)::bigint)`
)

var (
	errOtherServer = errors.New("it has restarted, or another server has taken its place")
	errEmptied     = errors.New("its tables are new, so the earlier history is missing; restart this registrar to accept that, " +
		"or stop all servers, and restore a backup with: tandem restore FILE --replace --database-file DATABASE")
	errComparing = errors.New("it has restarted or failed over, and not all registrars have checked that it has their commits")
)

// A memory is what a registrar has seen of its database.
type memory struct {
	mu     sync.Mutex // Guards what follows.
	stamp  int64
	server string
	since  time.Time // When it first saw that server.
}

func (m *memory) last() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stamp
}

// add records the stamp (sequence number) of a commit on server. It fails if the registrar already moved on to another
// server, whose check for lost commits did not include this stamp.
func (m *memory) add(server string, stamp int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if server != m.server {
		return errOtherServer
	}
	m.stamp = max(m.stamp, stamp)
	return nil
}

// enter records which instance of PostgreSQL answered; each restart or failover makes a new one. It returns when that
// instance was first seen, and whether this call is the first to see it.
func (m *memory) enter(server string) (since time.Time, isNew bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if isNew = server != m.server; isNew {
		m.server, m.since = server, time.Now()
	}
	return m.since, isNew
}

// loadStamp reads the sequence number (stamp) of the last commit that this registrar saw before it restarted, so that
// it can notice a database that lost commits. Without a state directory (a nil Stamp) or a saved number, the stamp
// stays zero.
func (s *Store) loadStamp() error {
	if s.cfg.Stamp == nil {
		return nil
	}
	data, err := s.cfg.Stamp.Load()
	if data != nil {
		s.seen.stamp, err = strconv.ParseInt(string(data), 10, 64)
	}
	return err
}

// saveStamp writes the number of the last commit seen to the state directory, if it changed. The next start uses it to
// notice lost commits. After a failure, the next health check tries again. Stamp is nil without a state directory.
func (s *Store) saveStamp() {
	stamp := s.seen.last()
	if s.cfg.Stamp != nil && stamp != s.savedStamp && s.cfg.Stamp.Save(strconv.AppendInt(nil, stamp, 10)) == nil {
		s.savedStamp = stamp
	}
}

// A location says where the tables are.
type location struct{ origin, server, timeline string }

// witness returns the entry of a registrar in tandem_meta.witnesses.
func (l location) witness(id identity.UUID) string { return id.String() + "@" + l.server }

// judge decides whether the database may have lost commits, in which case queued runs could run twice. It returns the
// reason to make them wait for an operator, or "". seen is the number of the last commit that this registrar saw, and
// sum.stamp that of the database. After a change of the server, each registrar compares the two, and signs in
// sum.witnesses. mustWait says that one of awaited, the registrars still worth waiting for, has yet to sign. After a
// failover, the last leader (sum.holder) and the registrars from before it (known) must all have signed, because they
// may have seen later commits. A leader that has stopped before (sum.wasAtRest) need not.
func (sum *summary) judge(seen int64, awaited, known []identity.UUID) (holdReason string, mustWait bool) {
	hasNotSigned := func(id identity.UUID) bool { return !slices.Contains(sum.witnesses, sum.witness(id)) }
	lacksLeader := hasNotSigned(sum.holder) && !sum.wasAtRest
	// accepted is where the tables were last used, and is empty for new ones. The origin changes when a dump is
	// restored, the server with each restart, and the timeline with a failover.
	switch was := sum.accepted; {
	case was.origin != "" && was.origin != sum.origin:
		return "it is a copy", false
	// The queue was imported from the files of a minority of the registrars, which may have been behind.
	case sum.lacksFiles:
		return "it was filled from too few registrars", false
	case sum.stamp < seen:
		return "it has lost commits", false
	case was.server == "" || was.server == sum.server: // Only a change of the server can lose commits unnoticed.
		return "", false
	case slices.ContainsFunc(awaited, hasNotSigned):
		return "", true
	case was.timeline != sum.timeline && (lacksLeader || slices.ContainsFunc(known, hasNotSigned)):
		return "it has failed over or was recovered, and a registrar that knew its last commits has not confirmed them", false
	}
	return "", false
}

// accept records the location and the cluster of the tables, and puts the open runs on hold if $2 is set. It changes
// nothing if tandem_meta has changed since it was read.
const accept = `
WITH meta AS (
	UPDATE tandem_meta SET epoch = epoch + $2::boolean::int, since = CASE WHEN $2 THEN now() ELSE since END,
		origin = $3, server = $4, timeline = $5, realm = $6, cluster = $7,
		witnesses = '{}', used = true, moved = '{}', voters = 0, has_queue = false
	WHERE xmin::text = $8 AND ` + thisServer + ` = $4 RETURNING epoch
), term AS (` + endLeaderTerm + ` FROM meta WHERE $2) ` + addStamp + ` FROM meta WHERE $2`

// settle reports whether the tables can be used as sum describes them. Otherwise it takes one step toward that, and the
// caller reads them again. After a restart or failover of PostgreSQL, each registrar confirms that the new server has
// the commits it saw, by adding itself to the column witnesses. Then settle records where the tables now are, and the
// fingerprints of the cluster's keys, which keep other clusters from using the tables. If commits may be lost, queued
// runs may have run already, so it makes them wait until an operator releases them. seen is the number of the last
// commit seen before sum was read, and others lists the other live registrars.
func (s *Store) settle(ctx context.Context, sum *summary, seen int64, others []identity.UUID) (isSettled bool, err error) {
	since, isNew := s.seen.enter(sum.server)
	if isNew {
		// Commits on the old server are rejected from now on, so this number is final. Pooled connections may still
		// lead there.
		seen = s.seen.last()
		s.reconnect()
	}
	// A registrar may take one Timeout to connect or read, and two to write.
	awaited := []identity.UUID{s.cfg.ID}
	if time.Since(since) < 3*s.cfg.Timeout { // The others may need that long to give up the earlier server.
		awaited = append(awaited, others...)
		if s.cfg.IsStateless && sum.accepted.timeline != sum.timeline { // A new copy learns of the others only after this.
			awaited = append(awaited, sum.holder)
		}
	}
	// A copy that has seen a commit knows that the cluster was not at rest.
	if s.cfg.IsStateless && seen == 0 && sum.accepted.timeline != sum.timeline {
		if sum.wasAtRest, err = s.failedOverAtRest(ctx, sum.server); err != nil {
			return false, err
		}
	}
	// holdReason says why commits may be lost, if so. mustWait says that one of awaited has yet to confirm.
	holdReason, mustWait := sum.judge(seen, awaited, s.known)
	cluster := union(sum.cluster, s.member.fingerprints)
	// These writes need not wait for the disk, because the leader's next commit flushes them.
	db := s.background.with(asyncCommit)
	switch {
	// This registrar has confirmed already, and can only wait for the others.
	case mustWait && slices.Contains(sum.witnesses, sum.witness(s.cfg.ID)):
		return false, errComparing
	case mustWait:
		_, err := db.Exec(ctx, `UPDATE tandem_meta SET witnesses = witnesses || $1::text`, sum.witness(s.cfg.ID))
		return false, err
	// The recorded location (accepted) and the fingerprints are up to date. The present registrars are the ones that
	// must confirm after the next failover.
	case holdReason == "" && sum.accepted == sum.location && len(cluster) == len(sum.cluster):
		s.known = others
		// Remember the number of the database's last commit, to notice if it is ever lost.
		return true, s.seen.add(sum.server, sum.stamp)
	}
	// The statement does nothing if the metadata changed since sum.revision. It reports a row only if it put runs on
	// hold.
	held, err := db.Exec(ctx, accept, seen, holdReason != "", sum.origin, sum.server, sum.timeline, s.cfg.Realm, cluster, sum.revision)
	if err == nil && seen > 0 && sum.accepted.origin == "" {
		s.recordProblem(&s.health.emptied, errEmptied)
		// Log: The registrar has used a [database](postgresql.md) before, and now finds no history. Check its URL, or
		// [restore a backup](history.md#disasters).
		s.cfg.Logger.Warn("database is empty", slog.Any("error", s.cfg.Address.wrapError(errEmptied)))
	}
	if err == nil && held.RowsAffected() > 0 {
		// Log: The [database](postgresql.md) may have gone back in time, and `reason` says why. Cancel the runs that
		// have run, and then run `tandem queue release`.
		s.cfg.Logger.Warn("database may lack the latest changes, so its queued runs are on hold",
			slog.String("database", s.cfg.Address.String()), slog.String("reason", holdReason))
	}
	return false, err
}

// failedOverAtRest reports whether server is a promoted standby that has the orderly stop of all stateless copies. No
// copy is left to confirm such a failover. It can only have lost a whole later period in which copies ran.
//
// A restored backup may lack such a period, so the server must have streamed from its primary, and replayed all of that.
// Until it has received something, its position is null, or the start of a WAL file.
func (s *Store) failedOverAtRest(ctx context.Context, server string) (wasAtRest bool, err error) {
	const sql = `
		SELECT renewed = '-infinity' AND NOT EXISTS (TABLE tandem_copies)
			AND coalesce((received - '0/0') % 1048576 > 0 AND received <= pg_last_wal_replay_lsn(), false)
		FROM tandem_term, pg_last_wal_receive_lsn() received WHERE ` + thisServer + ` = $1`
	err = s.background.Query(ctx, sql, server).Scan(&wasAtRest)
	if isUnavailable(err) {
		return false, nil
	}
	return wasAtRest, err
}

// isUnavailable reports whether err says that the server forbids a function, or cannot run it.
func isUnavailable(err error) bool {
	code := codeOf(err)
	return code == codeNoPrivilege || code == codeUnsupported || code == codeWrongState
}

// locate sets the origin and the timeline of l, and fails if another server than l.server answers. The origin
// identifies the tables: a physical replica has the same, and a restored dump has another. The timeline changes with a
// failover or a point-in-time recovery.
func (l *location) locate(ctx context.Context, db executor) error {
	const from = ` FROM pg_database WHERE datname = current_database() AND ` + thisServer + ` = $1`
	// read evaluates the SQL expression value, or otherwise if the server forbids or cannot run that.
	read := func(to *string, value, otherwise string) error {
		err := db.Query(ctx, `SELECT `+value+from, l.server).Scan(to)
		if isUnavailable(err) {
			return db.Query(ctx, `SELECT `+otherwise+from, l.server).Scan(to)
		}
		return err
	}
	const table = `oid || '/' || 'tandem_entries'::regclass::oid`
	if err := read(&l.origin, `(pg_control_system()).system_identifier || '/' || `+table, table); err != nil {
		return err
	}
	// The name of the current WAL file begins with the timeline, which the control file shows only after a checkpoint.
	// The fallback changes with each start of the server, so each start then counts as a failover.
	return read(&l.timeline, `left(pg_walfile_name(pg_current_wal_lsn()), 8)`, thisServer)
}

// union returns a, followed by those of b that it lacks.
func union[T comparable](a, b []T) []T {
	return append(slices.Clone(a), slices.DeleteFunc(slices.Clone(b), func(v T) bool { return slices.Contains(a, v) })...)
}
