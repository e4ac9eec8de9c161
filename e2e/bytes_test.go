//go:build linux

package e2e_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// copyWorkers have the endpoint of serveCopy in the other languages. The key is the language of their helper.
var copyWorkers = map[string]struct{ program, helper, file, text string }{
	"python": {"python3", "worker.py", "copier.py", "import worker\ndef copy(job, arg): yield from job\nworker.serve(copy, binary=True)\n"},
	"node":   {"node", "worker.cjs", "copier.cjs", `require("./worker.cjs").serve({async *copy(arg, job) { yield* job; }}, {binary: true});`},
}

// proxyConfig has nginx listen on the socket %s, and pass everything on to %s. Only the limit on bodies is changed.
const proxyConfig = `daemon off; master_process off; pid pid; events {}
http {
	access_log off; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
	server { listen unix:%s; location / { proxy_pass %s; client_max_body_size 0; } }
}`

// A file goes to a program or a worker on another node, and comes back. With -figures it has 500 MB, and no node may
// grow by more than 64 MB.
func TestLongBytes_thereAndBack(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir, size := t.TempDir(), int64(12e6)
	if *figures {
		size = 500e6
	}
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	self, _ := os.Executable()
	pools := fmt.Sprintf("pools:\n  sh: {command: [sh, -c], protocol: lines, workers: 2}\n  go: {command: [%q], workers: 1}\n", self)
	const cat = "/v1/exec/sh?input=body&arg=cat"
	paths := []string{cat, "/v1/actors/go/copy?input=body"}
	for language, w := range copyWorkers {
		if program, err := exec.LookPath(w.program); err == nil {
			helper, _, _ := run(t, nil, "node", "worker", "helper", language)
			write(w.helper, helper)
			write(w.file, w.text)
			paths = append(paths, "/v1/actors/"+language+"/copy?input=body")
			pools += fmt.Sprintf("  %s: {command: [%q, %s], dir: ., workers: 1}\n", language, program, w.file)
		}
	}
	write("node.yaml", pools)
	file, sum := filepath.Join(dir, "file"), crc32.NewIEEE()
	f, err := os.Create(file)
	if err == nil {
		defer f.Close()
		_, err = io.CopyN(io.MultiWriter(f, sum), rand.NewChaCha8([32]byte{}), size)
	}
	if err != nil {
		t.Fatal(err)
	}
	env := []string{"TANDEM_CLUSTER=" + serve(t).NATS, patientLinks}
	var nodes []*program
	var urls []string
	for _, args := range [][]string{nil, {"--config", filepath.Join(dir, "node.yaml")}} {
		node := start(t, env, "node", append([]string{"run", "--http", anyPort, "--insecure"}, args...)...)
		nodes, urls = append(nodes, node), append(urls, node.prints(1, `"url":"(http://[^"]+)"`)[1])
		testkit.Eventually(t, "a ready gateway", func() bool { return isReady(urls[len(urls)-1]) })
	}
	for _, path := range paths {
		testkit.Retry(t, func() error { return postFile(urls[0]+path, os.DevNull) })
	}
	before := []int{nodes[0].peak(), nodes[1].peak()}

	// way checks what pass writes. It needs those programs.
	way := func(name string, pass func(t *testing.T, out io.Writer) error, needs ...string) {
		t.Run(name, func(t *testing.T) {
			for _, program := range needs {
				if _, err := exec.LookPath(program); err != nil {
					t.Skip("needs " + program)
				}
			}
			got, began := crc32.NewIEEE(), time.Now()
			if err := pass(t, got); err != nil || got.Sum32() != sum.Sum32() {
				t.Fatalf("the file has not come back: %v", err)
			}
			grown := []int{nodes[0].peak() - before[0], nodes[1].peak() - before[1]}
			t.Logf("%v; so far the gateway has grown by %d MB, and the pool's node by %d MB", time.Since(began).Round(time.Millisecond), grown[0]/1e6, grown[1]/1e6)
			if *figures && max(grown[0], grown[1]) > 64e6 {
				t.Error("that is more than 64 MB")
			}
		})
	}
	command := func(name string, args ...string) func(*testing.T, io.Writer) error {
		return func(t *testing.T, out io.Writer) error {
			cmd := exec.CommandContext(t.Context(), name, args...)
			cmd.Env = append(os.Environ(), env...)
			cmd.Stdin = f
			cmd.Stdout = out
			cmd.Stderr = t.Output()
			_, _ = f.Seek(0, io.SeekStart) // Otherwise the sum is wrong.
			return cmd.Run()
		}
	}
	curl := func(args ...string) func(*testing.T, io.Writer) error {
		return command("curl", append([]string{"-fsS", "-m", "600", "-X", "POST", "-T", file, "-H", "Accept: " + web.Bytes}, args...)...)
	}
	way("curl", curl(urls[0]+cat), "curl")
	way("node exec", command(filepath.Join(bin, "node"), "exec", "sh", "-i", "--", "cat"))
	way("two requests", func(t *testing.T, out io.Writer) error { return catByFrames(t, urls[0], urls[0], file, out) })
	way("two gateways", func(t *testing.T, out io.Writer) error { return catByFrames(t, urls[0], urls[1], file, out) })
	way("go worker", curl(urls[0]+"/v1/actors/go/copy?input=body"), "curl")
	for language, w := range copyWorkers {
		way(language+" worker", curl(urls[0]+"/v1/actors/"+language+"/copy?input=body"), "curl", w.program)
	}
	way("nginx", func(t *testing.T, out io.Writer) error {
		socket := filepath.Join(dir, "s")
		write("nginx.conf", fmt.Sprintf(proxyConfig, socket, urls[0]))
		launch(t, nil, exec.Command("nginx", "-p", dir, "-e", "stderr", "-c", "nginx.conf"))
		askUntil(t, "nginx listens", func() bool {
			return exec.Command("curl", "-f", "--unix-socket", socket, "http://localhost/livez").Run() == nil
		})
		if curl("--unix-socket", socket, "http://localhost"+cat+"%3Bfalse")(t, io.Discard) == nil {
			t.Error("a program that fails after its output looks like a success")
		}
		return curl("--unix-socket", socket, "http://localhost"+cat)(t, out)
	}, "curl", "nginx")
}

// catByFrames starts cat through one gateway, and sends it file through another, as the clients do.
func catByFrames(t *testing.T, url, inputURL, file string, out io.Writer) error {
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"/v1/exec/sh", strings.NewReader(`{"args": ["cat"], "input": true}`))
	r.Header.Set("Accept", web.Frames)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	sent := make(chan error, 1)
	for in, buf := bufio.NewReader(resp.Body), make([]byte, 64<<10); ; {
		var f api.Frame
		line, err := in.ReadBytes('\n')
		if err == nil {
			err = json.Unmarshal(line, &f)
		}
		if err == nil && f.Size != nil {
			_, err = io.CopyBuffer(out, io.LimitReader(in, int64(*f.Size)), buf)
		}
		switch {
		case err != nil:
			return err
		case f.Problem != nil:
			return f.Problem
		case f.Type == "end":
			return <-sent
		case f.Type == "started":
			go func() {
				err := postFile(inputURL+"/v1/contexts/"+f.Context+"/messages?end=true", file)
				sent <- err
				if err != nil {
					t.Log(err)
					_ = resp.Body.Close()
				}
			}()
		}
	}
}

// postFile sends the bytes of a file.
func postFile(url, file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	resp, err := http.Post(url, web.Bytes, f) // It closes f.
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("upload: %s", text)
	}
	return nil
}
