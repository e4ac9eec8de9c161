//go:build linux

package k8s_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// logbookValues add a pool to the default install. The argument is a directory that its jobs have at /logbooks.
const logbookValues = `
nodes:
  work:
    replicas: 1
    image: {repository: ` + modelImage + `, tag: "1"}
    command: [/bin/tandem]
    extraVolumes: [{name: logbooks, hostPath: {path: %q}}]
    extraVolumeMounts: [{name: logbooks, mountPath: /logbooks}]
    config: {pools: {sh: {command: [sh, -c], protocol: lines, workers: 1}}}
`

// A default install becomes three servers while it works through a queue. Then two of those servers lose their volumes.
func TestManual_moveAndRecover(t *testing.T) {
	r := prepareUpgrade(t)
	u := r.newReader(t)
	u.provideVolumes(t, 5) // A volume is not used again after its claim is deleted.
	// Helm leaves the keys of servers.
	t.Cleanup(func() { u.kubectl(t, "delete", "secret", "tandem-keys", "--ignore-not-found") })
	u.sh(t, "helm install tandem ./helm/tandem --wait --values "+file(t, fmt.Sprintf(logbookValues, r.logbooks)))
	u.names(t, "sh", 1)
	u.inside(t, "tandem", "schedule", "add", "yearly", "echo", "--cron=0 0 1 1 *")
	tokens := func() string { return u.kubectl(t, "get", "secret", "tandem-keys", "--output=jsonpath={.data.tokens}") }
	oldTokens := tokens()

	r.keepsBacklog(t, "move", func() {
		if printed := u.follow(t, movingGuide, "1. Run three registrars"); !strings.Contains(printed, "tandem join ") {
			t.Errorf("the last step prints %q, want the command that joins a machine", printed)
		}
	})
	if tokens() != oldTokens {
		t.Error("the move has changed the tokens")
	}
	if left := u.pods(t, "handover"); len(left) > 0 {
		t.Errorf("the handover pod is still there: %v", left)
	}

	r.keepsBacklog(t, "recovery", func() {
		for _, name := range []string{"tandem-registrar-1", "tandem-registrar-2"} {
			u.process(t, u.one(t, name), "tandem").freeze(t)
		}
		timeUntil(t, "the survivor reports the loss", func() error {
			_, err := u.try("exec", "tandem-registrar-0", "--", "tandem", "check")
			if report := fmt.Sprint(err); !strings.Contains(report, "tandem servers recover") {
				return fmt.Errorf("the check says %s", report)
			}
			return nil
		})
		u.follow(t, recoveryGuide, "On Kubernetes")
	})
	for kind, want := range map[string]string{"schedule": "yearly", "token": "alice"} {
		if got := u.kubectl(t, "exec", "tandem-registrar-2", "--", "tandem", kind, "list"); !strings.Contains(got, want) {
			t.Errorf("a new server lacks the %s %s:\n%s", kind, want, got)
		}
	}
}

// follow runs all blocks for the shell from a heading to the end of the page, and returns the output of the last.
func (u reader) follow(t *testing.T, page, heading string) (printed string) {
	t.Helper()
	text := quote(t, page, "(?s)\n## "+regexp.QuoteMeta(heading)+"\n(.*```sh\n.*)")
	for _, found := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(text, -1) {
		printed = u.sh(t, found[1])
	}
	return printed
}

// keepsBacklog queues more runs than the pool can finish while something happens. Each must run once and succeed.
func (u *upgrade) keepsBacklog(t *testing.T, logbook string, happens func()) {
	t.Helper()
	const backlog = 60
	accepted := make(map[int]string)
	for n := 1; n <= backlog; n++ {
		script := fmt.Sprintf("echo %d >>/logbooks/%s; test -e /logbooks/%[2]s.fast || sleep 20", n, logbook)
		accepted[n] = strings.TrimSpace(u.inside(t, "tandem", "exec", "--queue", "sh", "--", script))
	}
	happens()
	if strings.TrimSpace(u.inside(t, "tandem", "runs", "--state=queued", "--output=name")) == "" {
		t.Errorf("no run is queued after the %s", logbook)
	}
	path := filepath.Join(u.logbooks, logbook)
	if err := os.WriteFile(path+".fast", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, id := range accepted {
		u.remembers(t, id)
	}
	u.isWell(t)
	checkLogbook(t, path, accepted, backlog)
}
