package node

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	keyfiles "github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// announce lets the user's other commands and clients find the cluster, until withdraw is called. It comes before the
// nodes, because a worker may make a client at its start, and must not take a saved cluster for its own.
func (l *local) announce(ready daemon.Ready) (withdraw func()) {
	l.gateway = reservePort(l.gateway)
	scheme, _, _ := strings.Cut(ready.HTTPURL, "://")
	l.announcedGateway = scheme + "://" + l.gateway
	host, port, _ := net.SplitHostPort(l.gateway)
	isEverywhere := host == "" || net.ParseIP(host).IsUnspecified()
	// For localhost, the gateway listens only on IPv4. A client may try IPv6 first, and send its token to another program.
	if isEverywhere || strings.EqualFold(host, "localhost") {
		l.announcedGateway = scheme + "://127.0.0.1:" + port
	}
	found := logins.Local{Cluster: logins.Cluster{Gateway: l.announcedGateway, Registrars: []string{ready.HTTPURL}}, NATS: ready.NATSURL, Realm: l.realm}
	found.Token = l.ownerToken()
	err := addKeys(&found, l.keys)
	if err == nil {
		withdraw, err = logins.Announce(found)
	}
	if err != nil {
		l.out.event("", "other commands need the variables below to find this cluster: "+err.Error())
		if errors.Is(err, logins.ErrAnnounced) { // Then one of the variables is enough.
			withdraw, err = logins.AnnounceFurther(found)
		}
		if err != nil {
			return func() {}
		}
		return withdraw
	}
	l.isAnnounced = true
	return withdraw
}

// ownerToken returns the token for the clients of a local cluster with apps and without keys, and otherwise "". It is no
// secret. It gives all their users one owner, as the token of a server would: the one that the pools name, if they agree.
func (l *local) ownerToken() string {
	if len(l.apps) == 0 || l.keys != "" {
		return ""
	}
	named := make(map[string]bool)
	for _, p := range l.pools {
		named[p.Owner] = true
	}
	delete(named, "")
	if len(named) == 1 {
		return slices.Collect(maps.Keys(named))[0] + "~local"
	}
	return "anyone~local"
}

// reservePort returns addr with a free port in place of port 0. It leaves a closed connection on that port, so that the
// system gives it to nobody else for a while. If addr cannot be used, it stays as it is, and the node says why.
func reservePort(addr string) string {
	host, port, _ := net.SplitHostPort(addr) // The flag was checked.
	if port != "0" {
		return addr
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return addr
	}
	defer l.Close() //nolint:errcheck // Nothing was written.
	if client, err := net.DialTimeout("tcp", l.Addr().String(), time.Second); err == nil {
		defer client.Close() //nolint:errcheck // Nothing was written.
		if server, err := l.Accept(); err == nil {
			_ = server.Close() // The side that closes first keeps its port.
		}
	}
	_, port, _ = net.SplitHostPort(l.Addr().String())
	return net.JoinHostPort(host, port)
}

// addKeys gives l what clients need of the keys in dir, which may be empty.
func addKeys(l *logins.Local, dir string) (err error) {
	if dir == "" {
		return nil
	}
	if l.Keys, err = filepath.Abs(dir); err != nil {
		return err
	}
	l.Token, _ = keyfiles.TokenOf(dir) // If the file has only hashes, clients bring their own.
	authority, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	l.CA = string(authority)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// banner prints what runs where, and which commands to try.
func (l *local) banner(ready daemon.Ready, registrar *process.Reexec, nodes []*process.Reexec, gateway string) {
	names := l.builtIn()
	for _, name := range slices.Sorted(maps.Keys(l.pools)) {
		if l.pools[name].PerKey {
			name = lease.KindPrefix(name) + "KEY"
		}
		names = append(names, name)
	}
	actors := strings.Join(names, ", ")
	var b strings.Builder
	stored := "Nothing is stored"
	if l.state != "" {
		stored = "Its history is in " + cli.Quote(l.state)
	}
	fmt.Fprintf(&b, "Tandem cluster on this machine, nodes: %d. %s. Ctrl-C stops it.\n\n", len(nodes), stored)
	fmt.Fprintf(&b, "  registrar  pid %-8d %s  %s\n", registrar.PID(), ready.HTTPURL, ready.NATSURL)
	for i, n := range nodes {
		fmt.Fprintf(&b, "  %-9s  pid %-8d actors %s\n", nodeName(i), n.PID(), actors)
	}
	fmt.Fprintf(&b, "  gateway    in node-1    %s\n", gateway)
	if len(l.tools) > 0 {
		fmt.Fprintf(&b, "  MCP        for agents   %s/mcp  tools %s\n", gateway, strings.Join(l.tools, ", "))
	}
	if l.file != "" && reloadSignal != nil {
		fmt.Fprintf(&b, "  settings   to reload    kill -USR1 %d\n", os.Getpid())
	}
	fmt.Fprintf(&b, "  dashboard  in a browser %s\n", ready.HTTPURL)
	b.WriteString("\nTry next, in another terminal:\n\n" + l.nextSteps(ready, gateway, nodes[len(nodes)-1].PID(), nodeName(len(nodes)-1)))
	l.out.write(b.String())
}

// nextSteps returns lines to paste into another terminal. The variables come before the commands that need them. One
// command kills the given node, whose process is pid.
func (l *local) nextSteps(ready daemon.Ready, gateway string, pid int, node string) string {
	keys, token := showKeys(l.keys)
	if _, err := os.Stat(filepath.Join(l.keys, "ca.crt")); err == nil && strings.HasPrefix(gateway, "https://") {
		token = `--cacert "$TANDEM_KEYS/ca.crt" ` + token
	}
	exports := fmt.Sprintf("  export REGISTRAR_ADDR=%s\n  export GATEWAY=%s\n  export TANDEM_GATEWAY=%s\n  export TANDEM_CLUSTER=%s\n%s", ready.HTTPURL, gateway, gateway, ready.NATSURL, keys)
	if l.realm != identity.DefaultRealm { // Nodes and Go programs read it.
		exports += "  export TANDEM_REALM=" + cli.Quote(l.realm) + "\n"
	}
	if owner := l.ownerToken(); owner != "" {
		exports += "  export TANDEM_TOKEN=" + owner + "\n"
	}
	commands := l.commandsToTry() + fmt.Sprintf("  kill -9 %d\t# kills %s; watch how the others react\n", pid, node)
	curls := fmt.Sprintf("  curl %s$REGISTRAR_ADDR/v1/actors\t# /openapi.json describes the API\n", token)
	if slices.Contains(l.builtIn(), "echo") {
		curls += fmt.Sprintf("  curl %s$GATEWAY/v1/actors/echo/echo -d '\"hello\"'\t# runs any endpoint\n", token)
	}
	text := exports + "\n" + curls + commands
	if l.isAnnounced {
		text = commands + "\nThese commands and both clients find the cluster by themselves. Other programs need:\n\n" + exports + curls
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, text)
	_ = w.Flush() // A strings.Builder does not fail.
	return b.String()
}

// commandsToTry returns lines with a command, a tab and a comment.
func (l *local) commandsToTry() string {
	binary := commandPaths(os.Args[0])
	program := binary("node")
	list, others := binary("registrar")+" list", "find, wait"
	if l.isTandem {
		program = tandemPath(os.Args[0])
		list, others = program+" actors", "nodes, ps"
	}
	var w strings.Builder
	programs := slices.DeleteFunc(slices.Sorted(maps.Keys(l.pools)), func(name string) bool { return l.pools[name].Protocol != pool.Lines })
	if len(programs) > 0 {
		target := programs[0]
		if all := l.pools[target].Endpoints; len(all) > 0 && !slices.Contains(all, "run") {
			target += "/" + all[0]
		}
		fmt.Fprintf(&w, "  %s exec %s\t# runs the program of that pool; its arguments follow after --\n", program, cli.Quote(target))
	}
	fmt.Fprintf(&w, "  %s\t# also %s, watch, status; see --help\n", list, others)
	if len(l.pools) > 0 {
		fmt.Fprintf(&w, "  %s -o wide\t# also shows the endpoints of your pools\n", list)
	}
	if slices.Contains(l.builtIn(), "echo") {
		fmt.Fprintf(&w, "  %s exec echo --json '\"hello\"'\t# runs any endpoint\n", program)
		fmt.Fprintf(&w, "  %s cancel echo --reason \"just trying\"\t# the log here says who did it\n", program)
	}
	return w.String()
}

// goRunDir matches the directories in which go run builds a command: in $TMPDIR, or in its cache.
var goRunDir = lazy.Regexp(`/go-build(\d+/b\d+/exe|/[0-9a-f]{2}/[0-9a-f]+-d)$`)

// commandPaths returns a function that says how to invoke a command in the same directory as self, the path by which
// this process was started.
func commandPaths(self string) func(name string) string {
	return func(name string) string {
		switch dir := filepath.Dir(self); {
		case goRunDir().MatchString(dir): // The binary is temporary, and has no other commands beside it.
			return "go run ./cmd/" + name
		case dir != "." || strings.HasPrefix(self, "."):
			return cli.Quote(dir + string(filepath.Separator) + name)
		}
		return name
	}
}

// tandemPath says how to invoke tandem, which was started by the path self.
func tandemPath(self string) string {
	if goRunDir().MatchString(filepath.Dir(self)) {
		return "go run ./cmd/tandem"
	}
	return cli.Quote(self)
}

// showKeys returns lines to enter first, and an option for curl, if the cluster has keys.
func showKeys(dir string) (first, curl string) {
	if dir == "" {
		return "", ""
	}
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	first = fmt.Sprintf("  export TANDEM_KEYS=%s\n  TOKEN=$(sed -n '/^admin /{s///p;q}' \"$TANDEM_KEYS/tokens\")\n", cli.Quote(dir))
	return first, `-H "Authorization: Bearer $TOKEN" `
}
