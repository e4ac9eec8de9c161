package pgtest

import (
	"net"
	"testing"
)

// Snapshot returns a stopped server with a copy of the files of s. It starts on the same timeline.
func (s *Server) Snapshot(t *testing.T) *Server {
	t.Helper()
	return s.backUp(t, "")
}

// Replica starts a standby of s. Its name for synchronous_standby_names is walreceiver.
func (s *Server) Replica(t *testing.T) *Server {
	t.Helper()
	replica := s.backUp(t, "-R")
	replica.Restart(t)
	return replica
}

// RecoveryPoint returns a stopped server that starts with a point-in-time recovery to now.
func (s *Server) RecoveryPoint(t *testing.T) *Server {
	t.Helper()
	return s.backUp(t, `&& touch data/recovery.signal &&
		printf 'restore_command=false\nrecovery_target=immediate\nrecovery_target_action=promote\n' >>data/postgresql.conf`)
}

// backUp returns a stopped copy of s. more is appended to the shell command of pg_basebackup: flags, or further
// commands.
func (s *Server) backUp(t *testing.T, more string) *Server {
	t.Helper()
	host, _, _ := net.SplitHostPort(s.Addr) // JoinHostPort has made it.
	next := newServer(t, host, "-c", "fsync=off")
	t.Cleanup(next.remove)
	script := `"$0" -d "$1" -D data -c fast --no-sync --no-manifest ` + more
	if out, err := next.command(t, "-c", script, Program(t, "pg_basebackup"), s.AdminURL()).CombinedOutput(); err != nil {
		t.Fatalf("pg_basebackup: %v\n%s", err, out)
	}
	return next
}

// Promote makes the replica s a primary.
func (s *Server) Promote(t *testing.T) {
	t.Helper()
	s.Admin(t, "SELECT pg_promote()")
}
