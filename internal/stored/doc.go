// Package stored reads the forms in which earlier releases have stored data, so that the rest of the code knows only
// today's. Nothing writes these forms any more, and what any release has stored must open.
//
// This package has the forms of values and of the names of directories. Package formats judges the runs that have no format, and package records upgrades
// the entries of the history where they are decoded.
//
// Some readers need the private parts of their packages, and know their data only by its stored version:
//
//	registrar/history/store/format1.go    the file of releases 0.3 and 0.4, and their verdicts
//	registrar/history/replica/format1.go  the last decisions of release 0.4
//	registrar/history/postgres/migrations tables: 1 is release 0.4, 5 is 0.5, 6 is 0.6, and 7 is 0.7
//	runproto/cron/stored.go               the days of the expressions of release 0.5
//	command/batch/progress_gaps.go        what the progress files of earlier releases lack
//	trust/secret/undecoded.go             the secrets with which release 0.7.0 has sealed vaults
//	codec/tagged/durations.go             the formats of release 0.7.0 for the durations of Go
//
// The Python package has _unformatted.py and _durations.py for the same forms.
package stored
