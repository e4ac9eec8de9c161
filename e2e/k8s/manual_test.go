//go:build linux

package k8s_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// These tests run the commands of these pages.
const (
	guide         = "../../docs/kubernetes.md"
	movingGuide   = "../../docs/kubernetes-servers.md"
	recoveryGuide = "../../docs/recovery.md"
	readme        = chart + "/README.md"
)

// commands returns the first block for the shell that has text.
func commands(t *testing.T, page, text string) string {
	t.Helper()
	return quote(t, page, "```sh\n([^`]*"+regexp.QuoteMeta(text)+"[^`]*)```")
}

// A reader types commands in a directory that has the chart and deploy/. Its namespace is that of the release.
type reader struct {
	*release
	home string
}

func (r *release) newReader(t *testing.T) reader {
	t.Helper()
	u := reader{r, t.TempDir()}
	run(t, "sh", "-ec", `cd ../.. && cp -r helm deploy "$0" && install -D -m 600 "$KUBECONFIG" "$0/.kube/config"`, u.home)
	u.sh(t, "kubectl config set-context --current --namespace="+r.namespace)
	// This stands for "make image" and "kind load".
	u.sh(t, `for socket in "$RIG"/state/m*/containerd.sock; do
		ctr -a "$socket" -n k8s.io images tag --force `+currentImage(t)+` docker.io/library/tandem:`+version(t, chart)+`
	done`)
	return u
}

// sh runs a script, which must succeed, and returns its output.
func (u reader) sh(t *testing.T, script string) string {
	t.Helper()
	return run(t, "env", "--chdir="+u.home, "--unset=KUBECONFIG", "HOME="+u.home, "bash", "-eo", "pipefail", "-c", script)
}

// finishRun returns the id of a new run that has ended.
func (r *release) finishRun(t *testing.T) string {
	t.Helper()
	r.isWell(t)
	r.names(t, "echo", 3)
	id := strings.TrimSpace(r.inside(t, "tandem", "exec", "-d", "echo", "--json", `"hello"`))
	r.remembers(t, id)
	return id
}

// remembers waits until the history has a run that has succeeded.
func (r *release) remembers(t *testing.T, id string) {
	t.Helper()
	timeUntil(t, "the history has the run "+id, func() error {
		out, err := r.try("exec", registrars, "--", "tandem", "runs", "--state=ok", "--output=name")
		if err == nil && !strings.Contains(out, id) {
			err = fmt.Errorf("it has %q", out)
		}
		return err
	})
}

func TestManual_postgreSQL(t *testing.T) {
	needRig(t)
	url := pgtest.URLAt(pgtest.Start(t, "10.99.0.1").Addr) // Pods reach the control plane there.
	u := prepare(t).newReader(t)
	u.sh(t, "echo '"+url+"' >database-url")
	u.sh(t, commands(t, guide, "tandem-database"))
	id := u.finishRun(t)
	if got := pgtest.Exec(t, url, "SELECT actor FROM tandem_runs"); got != "echo" {
		t.Errorf("the database has a run of %q, want echo", got)
	}
	u.kubectl(t, "delete", "pods", "--all")
	u.remembers(t, id)
}

func TestManual_plainRegistrars(t *testing.T) {
	u := prepare(t).newReader(t)
	u.sh(t, commands(t, readme, "# 1 registrar"))
	id := u.finishRun(t)
	values := []string{"image.repository=tandem", "registrar.replicas=3"}
	u.helm(t, "upgrade", values...)
	u.addVolumes(t, append(values, "registrar.persistence.enabled=true"))
	u.remembers(t, id)
	u.restoresBackup(t)
	u.replacesKeys(t)
}

func TestManual_servers(t *testing.T) {
	u := prepare(t).newReader(t)
	u.provideVolumes(t, 3)
	t.Cleanup(func() { u.kubectl(t, "delete", "secret", "tandem-keys", "--ignore-not-found") }) // Helm leaves it.
	u.sh(t, "make() { :; }; kind() { :; }\n"+commands(t, readme, "server.enabled=true"))
	printed := u.sh(t, commands(t, readme, "token login alice"))
	if !regexp.MustCompile(`^tandem login tandem.example.com .*\ntandem join tandem.example.com .*\n$`).MatchString(printed) {
		t.Errorf("the commands for tokens print %q", printed)
	}
	u.restoresBackup(t)
	u.replacesKeys(t)
}

func TestManual_ownKeys(t *testing.T) {
	u := prepare(t).newReader(t)
	u.provideVolumes(t, 1)
	u.sh(t, commands(t, readme, "my-keys"))
	u.helm(t, "install", "server.enabled=true", "keys.existingSecret=my-keys")
	u.finishRun(t)
}

// restoresBackup checks that three registrars with volumes go back to a backup.
func (u reader) restoresBackup(t *testing.T) {
	t.Helper()
	before := u.finishRun(t)
	u.sh(t, commands(t, guide, "new.backup"))
	after := u.finishRun(t)
	u.kubectl(t, "delete", "pods", "--selector=app.kubernetes.io/component=node") // They remember both runs.
	u.sh(t, commands(t, guide, "restore.sh"))
	u.remembers(t, before)
	if runs := u.inside(t, "tandem", "runs", "--output=name"); strings.Contains(runs, after) {
		t.Errorf("the restored history has the later run %s", after)
	}
}

// shortSleep stands for sleep. A kubelet updates the Secrets of a changed pod at once, and processes need 15 seconds more.
const shortSleep = `#!/bin/sh
kubectl annotate pods --all --overwrite "changed=$$" && /bin/sleep 20
`

// replacesKeys checks that new nodes, which have only the new key, work with the registrars that had the old one.
func (u reader) replacesKeys(t *testing.T) {
	t.Helper()
	key := func() string { return u.kubectl(t, "get", "secret", "tandem-keys", "--output=jsonpath={.data.node}") }
	old := key()
	if err := os.WriteFile(filepath.Join(u.home, "sleep"), []byte(shortSleep), 0o755); err != nil {
		t.Fatal(err)
	}
	u.sh(t, `PATH=$HOME:$PATH deploy/kubernetes/replace-keys.sh`)
	if key() == old {
		t.Error("the Secret still has the old key")
	}
	u.kubectl(t, "delete", "pods", "--selector=app.kubernetes.io/component=node")
	u.finishRun(t)
}
