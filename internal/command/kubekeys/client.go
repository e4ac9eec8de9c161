package kubekeys

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

var (
	errExists   = errors.New("the object exists")
	errNotFound = errors.New("no such object")
)

// A client calls the API server of Kubernetes as a pod's service account. Two requests do not justify client-go.
type client struct {
	http                   *http.Client
	addr, token, namespace string
}

func newClient(addr, account string) (*client, error) {
	files := make(map[string]string)
	for _, name := range []string{"token", "namespace", "ca.crt"} {
		text, err := os.ReadFile(filepath.Join(account, name))
		if err != nil {
			return nil, fmt.Errorf("read the service account: %w", err)
		}
		files[name] = strings.TrimSpace(string(text))
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(files["ca.crt"])) {
		return nil, fmt.Errorf("ca.crt in %s has no certificate", account)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}
	return &client{&http.Client{Transport: transport, Timeout: 30 * time.Second}, addr, files["token"], files["namespace"]}, nil
}

// do sends a request for a resource of an API group in the account's namespace, and decodes the answer into result.
func (c *client) do(ctx context.Context, method, group, resource string, body []byte, result any) error {
	url := "https://" + c.addr + group + "/namespaces/" + c.namespace + "/" + resource
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // It is only read.
	answer := json.NewDecoder(io.LimitReader(resp.Body, 8<<20))
	if resp.StatusCode < http.StatusMultipleChoices {
		return answer.Decode(result)
	}
	var status struct{ Reason, Message string }
	_ = answer.Decode(&status) // A proxy may answer without JSON.

	// The status 409 would not prove that an object exists, because a busy quota has that status, too.
	switch status.Reason {
	case "AlreadyExists":
		return errExists
	case "NotFound":
		return fmt.Errorf("%w: %s", errNotFound, status.Message)
	}
	return fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, status.Message)
}
