package saved

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"testing"

	"github.com/tandem-actors/tandem/internal/user/logins"
)

func FuzzClusters_surviveAnotherLogin(f *testing.F) {
	f.Setenv("XDG_CONFIG_HOME", f.TempDir())
	if err := Save("a", logins.Cluster{Gateway: "https://a.example", Registrars: []string{"https://b.example"}, Token: "token"}); err != nil {
		f.Fatal(err)
	}
	path, _ := logins.PathOf(logins.ClustersFile)
	seed, _ := os.ReadFile(path)
	f.Add(seed)
	f.Add([]byte("\uFEFF" + `{"version":1,"clusters":null}`))
	f.Add([]byte(`{"version":2,"clusters":[]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		before, damage := logins.Load()
		added := logins.Cluster{Gateway: "https://c.example"}
		if err := Save("c", added); err != nil || damage != nil {
			if text, _ := os.ReadFile(path); !bytes.Equal(text, data) {
				t.Errorf("the file was replaced despite %v", errors.Join(err, damage))
			}
			return
		}
		before.Clusters["c"] = added
		after, err := logins.Load()
		got, _ := json.Marshal(after.Clusters)
		want, _ := json.Marshal(before.Clusters)
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	})
}

func FuzzLocal_doesNotRunWithoutItsLock(f *testing.F) {
	f.Setenv("XDG_CONFIG_HOME", f.TempDir())
	withdraw, err := logins.Announce(logins.Local{NATS: "nats://a.example:4222", Realm: "default"})
	if err != nil {
		f.Fatal(err)
	}
	path, _ := logins.PathOf(logins.LocalFile)
	seed, _ := os.ReadFile(path)
	withdraw()
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if l, ok, _ := logins.RunningLocal(); ok {
			t.Errorf("%+v counts as running", l)
		}
	})
}
