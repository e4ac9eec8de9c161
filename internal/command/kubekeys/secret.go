// Package kubekeys creates the Kubernetes Secret with the keys of a cluster. A Job of the Helm chart uses it where a tool
// only renders the chart, and so cannot know whether keys exist. It never reads, changes or deletes a Secret.
package kubekeys

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// Variable names the environment variable in which the chart passes a [Secret] as JSON.
const Variable = "TANDEM_KEYS_SECRET"

// ErrLost says that servers run although their Secret is missing. New keys would lock their nodes out.
var ErrLost = errors.New("servers are running, and their volumes work only with the keys of the lost Secret")

// A Secret describes the Secret to create.
type Secret struct {
	Metadata json.RawMessage // its name, labels and annotations
	Servers  string          // the name of the servers' StatefulSet; empty for plain registrars
	Account  string          // the directory with the service account's token, namespace and ca.crt
}

// Create asks the API server at addr to store new keys, and reports whether it did. If the Secret exists, the API server
// keeps it, so any number of processes may call Create at once.
func (s Secret) Create(ctx context.Context, addr string) (created bool, err error) {
	api, err := newClient(addr, s.Account)
	if err != nil {
		return false, err
	}
	if s.Servers != "" {
		// The StatefulSet alone proves nothing, because a first sync creates it together with the Job.
		var set struct{ Status struct{ ReadyReplicas int } }
		err := api.do(ctx, http.MethodGet, "/apis/apps/v1", "statefulsets/"+s.Servers, nil, &set)
		if err != nil && !errors.Is(err, errNotFound) {
			return false, err
		}
		if set.Status.ReadyReplicas > 0 {
			return false, ErrLost
		}
	}
	files, err := s.newFiles()
	if err != nil {
		return false, err
	}
	body, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "Secret", "metadata": s.Metadata, "data": files})
	if err != nil {
		return false, err
	}
	err = api.do(ctx, http.MethodPost, "/api/v1", "secrets", body, &struct{}{})
	if errors.Is(err, errExists) {
		return false, nil
	}
	return err == nil, err
}

// newFiles returns new keys and tokens, in the same files as the chart's template keys.yaml has.
func (s Secret) newFiles() (files map[string][]byte, err error) {
	dir, err := os.MkdirTemp("", "tandem-keys-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if _, err := enroll.Create(dir, nil); err != nil {
		return nil, err
	}
	admin, metrics := rand.Text(), rand.Text()
	files = map[string][]byte{
		keys.Tokens:     fmt.Appendf(nil, "admin %s\nobserve %s\n", admin, metrics),
		"admin-token":   []byte(admin),
		"metrics-token": []byte(metrics),
	}
	names := []string{keys.Node, keys.Registrar}
	if s.Servers != "" {
		names = append(names, "ca.crt", "ca.key", "owners")
		files["node-tokens"] = fmt.Appendf(nil, "observe %s\n", metrics)
	}
	for _, name := range names {
		if files[name], err = os.ReadFile(filepath.Join(enroll.KeysIn(dir), name)); err != nil {
			return nil, err
		}
	}
	return files, nil
}
