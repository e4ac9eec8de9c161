// Package stored reads the forms in which earlier releases have stored data, so that the rest of the code knows only
// today's. Nothing writes these forms any more, and what any release has stored must open.
//
// This package has the forms of values, files, cron expressions and the hashes of commands. Package formats judges the
// runs that have no format, package records upgrades the entries of the history where they are decoded, and package
// rounds reads the last decisions of release 0.4.
//
// Some readers do I/O, or need the private parts of their packages. They know their data only by its form:
//
//	registrar/history/store/format1.go     the file of releases 0.3 and 0.4
//	registrar/history/postgres/migrations  tables: 1 is release 0.4, 5 is 0.5, 6 is 0.6, and 7 is 0.7
//	registrar/dispatch/content_convert.go  the copies of results of release 0.7.0
//	job/runs/key.go                        the claims of release 0.4, which name no run
//	command/batch/progress_gaps.go         what the progress files of earlier releases lack
//	enroll                                 servers without an id, machines with the shared key or without their token's mark
//	trust/secret/undecoded.go              the secrets with which release 0.7.0 has sealed vaults
//
// The Python package has _unformatted.py and _durations.py for the same forms.
package stored
