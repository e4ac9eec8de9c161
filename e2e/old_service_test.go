//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// firstServiceRelease is 0.6.0, the first release with package service. It stays when release.Previous moves on.
const firstServiceRelease = "56c698a7"

// serviceSource is the package of a user's service, from the root of the module.
const serviceSource = "./e2e/testdata/service"

// runBuildStep runs a program such as git or go in dir. It has no deadline of its own, because a first build takes minutes.
func runBuildStep(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

// buildIn builds packages of the module at root, and returns the directory with the programs. args may begin with flags.
func buildIn(t *testing.T, root string, args ...string) string {
	t.Helper()
	dir := t.TempDir()
	// With -trimpath, the build cache knows a package again in another temporary directory.
	flags := []string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-tags=grpcnotrace", "-o", dir + "/"}
	runBuildStep(t, root, "go", append(flags, args...)...)
	return dir
}

// buildServiceAt builds the service with the source of a commit, and returns the directory with the program.
func buildServiceAt(t *testing.T, commit string) string {
	t.Helper()
	if err := exec.CommandContext(soon(t), "git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Skipf("needs git, and a clone with the commit %s: %v", commit, err)
	}
	root, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	runBuildStep(t, "..", "git", "archive", "-o", archive, commit)
	runBuildStep(t, root, "tar", "-xf", archive)
	succeed(t, os.CopyFS(filepath.Join(root, serviceSource), os.DirFS(filepath.Join("..", serviceSource))))
	return buildIn(t, root, serviceSource)
}

// buildTwoReleasesLater builds the commands and the service from this source, but with the constants of the release after
// next. That release is the first for which this one is too old.
func buildTwoReleasesLater(t *testing.T) string {
	t.Helper()
	var major, minor int
	_, err := fmt.Sscanf(release.Version, "%d.%d.", &major, &minor)
	succeed(t, err)
	original, err := filepath.Abs("../internal/base/release/release.go")
	succeed(t, err)
	source, err := os.ReadFile(original)
	succeed(t, err)
	for name, later := range map[string]int{"Previous": 1, "Version": 2} {
		constant := regexp.MustCompile(`const ` + name + ` = ".*"`)
		if !constant.Match(source) {
			t.Fatalf("%s has no constant %s", original, name)
		}
		source = constant.ReplaceAll(source, fmt.Appendf(nil, `const %s = "%d.%d.0"`, name, major, minor+later))
	}
	changed, overlay := filepath.Join(t.TempDir(), "release.go"), filepath.Join(t.TempDir(), "overlay.json")
	succeed(t, os.WriteFile(changed, source, 0o600))
	replacements, err := json.Marshal(map[string]any{"Replace": map[string]string{original: changed}})
	succeed(t, err)
	succeed(t, os.WriteFile(overlay, replacements, 0o600))
	return buildIn(t, "..", "-overlay="+overlay, "./cmd/tandem", "./cmd/shim", serviceSource)
}

// A serviceCluster is one server, which services join with a token.
type serviceCluster struct {
	*testing.T
	commands    string   // The directory of the server's release.
	admin       []string // The variables of the user who has started the server, and so is logged in.
	addr, token string
	services    map[string]*program
}

// newHome returns the variables of a user with a home of their own.
func newHome(t *testing.T) []string {
	return []string{"HOME=" + t.TempDir(), "XDG_CONFIG_HOME=", "XDG_STATE_HOME=", patientLinks}
}

func newServiceCluster(t *testing.T, commands string) *serviceCluster {
	t.Helper()
	c := &serviceCluster{T: t, commands: commands, admin: newHome(t), services: make(map[string]*program)}
	server := launch(t, c.admin, exec.Command(filepath.Join(commands, "tandem"), append([]string{"server", "--name=server"}, freePorts...)...))
	join := server.prints(1, `^  tandem join (\S+) --token (\S+)$`)
	c.addr, c.token = join[1], join[2]
	return c
}

// startService starts the service that is in the directory from. Its node and its actor get that name.
func (c *serviceCluster) startService(from, name string) {
	c.Helper()
	env := append(newHome(c.T), "TANDEM_CLUSTER="+c.addr, "TANDEM_JOIN_TOKEN="+c.token, "TANDEM_NAME="+name,
		"TANDEM_STATE_DIR="+c.TempDir(), "TANDEM_DIRECT="+anyPort)
	c.services[name] = launch(c.T, env, exec.Command(filepath.Join(from, "service"), name))
	c.services[name].prints(1, `service ready`)
}

// tandem runs a command of the server's release, and returns all that it prints.
func (c *serviceCluster) tandem(args ...string) (output string, code int) {
	c.Helper()
	out, errOut, code := runCommand(c.T, c.admin, exec.CommandContext(soon(c.T), filepath.Join(c.commands, "tandem"), args...))
	return out + errOut, code
}

func (c *serviceCluster) expect(want string, args ...string) string {
	c.Helper()
	out, code := c.tandem(args...)
	if code != 0 || !strings.Contains(out, want) {
		c.Fatalf("tandem %q exits with %d, want 0 and %q: %s", args, code, want, out)
	}
	return out
}

// wantServicesWork checks that each service serves calls and runs, that the old one exchanges runs with the others,
// and that none is told of its age. It then stops them.
func (c *serviceCluster) wantServicesWork() {
	c.Helper()
	// This comes first, while the queue knows no actor. The node of each actor then checks the run and its sender.
	for name := range c.services {
		c.expect(name+" greets "+oldService, "exec", oldService+"/forward", "--json", fmt.Sprintf("%q", name))
	}
	findings, _ := c.tandem("check") // It may name a node of ours.
	for name := range c.services {
		c.expect(name+" greets a caller", "exec", name+"/greet", "--json", `"a caller"`)
		id := idOfRun.FindString(c.expect("", "exec", "-d", "--queue", name+"/greet", "--json", `"the queue"`))
		c.expect(name+" greets the queue", "attach", id)
		c.expect(oldService+" greets "+name, "exec", name+"/forward", "--json", fmt.Sprintf("%q", oldService))
		if strings.Contains(findings, name) {
			c.Errorf("tandem check names %s: %s", name, findings)
		}
	}
	for name, p := range c.services {
		if code := p.stop(syscall.SIGTERM); code != 0 || slices.ContainsFunc(p.printed(), isRefusalForAge) {
			c.Errorf("%s exits with %d, or was told that it is too old", name, code)
		}
	}
}

// oldService names the service of firstServiceRelease.
const oldService = "old-service"

var idOfRun = regexp.MustCompile(`[0-9a-f-]{36}`)

func isRefusalForAge(line string) bool { return strings.Contains(line, "is of a release before") }

func TestLongService_worksInClustersOfLaterReleases(t *testing.T) {
	testkit.Long(t)
	// The builds keep all processors busy, so they come before the other trials start their processes.
	old := buildServiceAt(t, firstServiceRelease)
	current := buildIn(t, "..", serviceSource)
	later := buildTwoReleasesLater(t)
	t.Parallel()
	t.Run("this release", func(t *testing.T) {
		t.Parallel()
		c := newServiceCluster(t, bin)
		c.startService(old, oldService)
		c.startService(current, "current-service")
		c.wantServicesWork()
	})
	t.Run("two releases later", func(t *testing.T) {
		t.Parallel()
		c := newServiceCluster(t, later)
		c.startService(old, oldService)
		c.startService(current, "current-service")
		c.startService(later, "later-service")
		// A node of ours joins last. When that has been drained, the server has judged the services, too.
		own := start(t, newHome(t), "tandem", "join", c.addr, "--token", c.token, "--name=ours", "--direct="+anyPort)
		own.prints(1, `node ours is of a release before`)
		own.wait()
		c.wantServicesWork()
	})
}
