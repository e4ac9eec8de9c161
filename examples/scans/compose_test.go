package main

import (
	"crypto/rand"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// A composeService has the settings of a service in compose.yaml that decide how its processes run.
type composeService struct {
	Deploy      struct{ Replicas int }
	Environment map[string]string
	ReadOnly    bool `yaml:"read_only"`
	Volumes     []string
	Tmpfs       []string
}

// readCompose returns the service scans, with a new secret and a new database in its variables.
func readCompose(t *testing.T) composeService {
	t.Helper()
	text, err := os.ReadFile("compose.yaml")
	check(t, err)
	var file struct{ Services map[string]composeService }
	check(t, yaml.Unmarshal(text, &file))
	s := file.Services["scans"]
	if s.Deploy.Replicas != 3 || !s.ReadOnly || len(s.Volumes)+len(s.Tmpfs) > 0 {
		t.Fatalf("the service is %+v, want three replicas that write nowhere", s)
	}
	for name, value := range s.Environment {
		switch {
		case strings.HasPrefix(value, "${TANDEM_SECRET"):
			s.Environment[name] = rand.Text() + rand.Text()
		case strings.HasPrefix(value, "postgres://"):
			s.Environment[name] = pgtest.URL(t)
		}
	}
	return s
}

// up starts all replicas at once, and waits for them. As in a container, each has a read-only file system with a /dev of
// its own. They share this machine's network, so each also gets ports of its own.
func (s composeService) up(t *testing.T) (all []*replica) {
	t.Helper()
	sandbox := []string{"bwrap", "--ro-bind", "/", "/", "--dev", "/dev", "--die-with-parent"}
	if out, err := exec.Command(sandbox[0], append(sandbox[1:], "true")...).CombinedOutput(); err != nil {
		t.Skipf("needs bubblewrap for a read-only file system: %v: %s", err, out)
	}
	for range s.Deploy.Replicas {
		env := []string{"TANDEM_LISTEN=127.0.0.1:0"}
		for name, value := range s.Environment {
			env = append(env, name+"="+value)
		}
		all = append(all, launchReplica(t, sandbox, env))
	}
	for _, r := range all {
		r.awaitReady(t)
	}
	return all
}

func TestCompose_startsEqualCopiesThatKeepNothing(t *testing.T) {
	testkit.SkipIfShort(t)
	t.Parallel()
	service := readCompose(t)
	first := service.up(t)
	const pages = 4
	var id string
	check(t, first[0].ask(http.MethodPost, "/scans", strings.Repeat(strings.Repeat("word ", 30)+"\n", pages), &id))
	first[1].await(t, id, 1, func(r cluster.RunInfo) bool { return r.ID != id && r.State == "running" })
	for _, r := range first {
		check(t, r.Process.Kill())
	}

	second := service.up(t)
	second[2].await(t, id, 1+pages, func(r cluster.RunInfo) bool { return r.State == "ok" })
	for _, r := range append(first, second...) {
		if strings.Contains(r.log.String(), service.Environment["TANDEM_SECRET"]) {
			t.Error("a log has the secret")
		}
	}
}
