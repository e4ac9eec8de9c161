package machine

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/saved"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/server"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// printBanner says where the server listens, and how others get in. The server that has made the keys logs its user in,
// at its first start. It also prints tokens then, but only to a terminal.
func (s *serverFlags) printBanner(w io.Writer, self enroll.Server, state *enroll.State) error {
	ledger, err := state.Ledger()
	if err != nil {
		return err
	}
	var b strings.Builder
	place := cli.Quote(s.StateDir)
	if s.IsStateless() {
		place = "its database"
	}
	fmt.Fprintf(&b, "Tandem server %s, with its keys and history in %s. Ctrl-C stops it.\n\n", self.Name, place)
	shown, gateway := cmp.Or(s.Fleet.Front, self.At(self.API)), self.At(self.Gateway)
	if s.Fleet.Front != "" {
		gateway = s.Fleet.Front + enroll.PathGateway
	}
	fmt.Fprintf(&b, "  dashboard  https://%s\n  gateway    https://%s\n\n", shown, gateway)
	if len(ledger.Others(self.Name)) == 1 && s.Fleet.Peers == "" && !s.IsStateless() {
		b.WriteString("The cluster has two servers, and needs both until a third has joined.\n\n")
	}
	b.WriteString(s.describeOrigin(self))
	isNewCluster := len(ledger.Tokens) == 0 && s.Fleet.KeysFrom == ""
	if len(s.Secret) > 0 {
		fmt.Fprintf(&b, "With the secret in $TANDEM_SECRET, the first command logs you in. The second prints how to add a machine:\n\n  %s %s\n  %s\n\n",
			cli.Named("tandem login"), cli.Quote("https://"+shown), cli.Named("tandem token join"))
	} else if !isNewCluster {
		s.printTokenCommands(&b)
	} else if err := s.welcome(&b, self, state, logging.MayShowSecrets(w)); err != nil {
		return err
	}
	_, err = io.WriteString(w, b.String())
	return err
}

func (s *serverFlags) printTokenCommands(w io.Writer) {
	fmt.Fprint(w, "These print the commands that add a machine, and that log in an administrator:\n\n")
	fmt.Fprintf(w, "  %s%s\n  %s%[2]s\n\n", cli.Named("tandem token join"), s.stateArgument(), cli.Named("tandem token login admin --scope admin"))
}

// describeOrigin says what to do next if the server has lost its keys, or is the first with restored ones.
func (s *serverFlags) describeOrigin(self enroll.Server) string {
	if s.origin == server.Lost {
		return "This server has lost its keys, so it is a new cluster, which earlier machines and logins refuse.\n" +
			"To undo that, stop it; then " + cli.Named(enroll.HintRestoreKeys(s.StateDir)) + "\n\n"
	}
	if s.origin != server.Restored || s.Join != "" || s.Fleet.Peers != "" {
		return ""
	}
	text := cli.Named(`This server is restored, and does not contact the earlier servers. If those are gone for good, go on with:

  tandem server --join %s   # on each further server, after the same restore
  tandem join %s   # on each machine, with its pools
  tandem login %[2]s   # for each saved login

`)
	return fmt.Sprintf(text, cli.Quote(addressOf(self)), cli.Quote(cmp.Or(s.Fleet.Front, addressOf(self))))
}

// stateArgument returns what the command token needs to find this server's state.
func (s *serverFlags) stateArgument() string {
	if s.state.value == "" || s.StateDir == systemState {
		return ""
	}
	return " --state-dir " + cli.Quote(s.StateDir)
}

// welcome makes a token for the administrator of a new cluster, and logs this user in. If showsTokens is set, it prints
// that token, and one for machines.
func (s *serverFlags) welcome(w io.Writer, self enroll.Server, state *enroll.State, showsTokens bool) error {
	shown := cmp.Or(s.Fleet.Front, self.At(self.API))
	if showsTokens {
		expires := time.Now().Add(joinTokenLife).UTC().Truncate(time.Second)
		join, _, err := state.Mint(enroll.Token{Kind: enroll.Join, Expires: expires, MadeBy: localUser()})
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "On each machine that shall run work, within a day, and with a --pool NAME=COMMAND for each program:\n\n  %s\n\n", commandAt(enroll.Join, shown, join))
	}
	admin, _, err := state.Mint(enroll.Token{Kind: enroll.Login, Owner: "admin", Scopes: []keys.Scope{keys.Admin}, MadeBy: localUser()})
	if err != nil {
		return err
	}
	if showsTokens {
		fmt.Fprintf(w, "On your own machine:\n\n  %s\n\n", commandAt(enroll.Login, shown, admin))
	} else {
		s.printTokenCommands(w)
	}
	if isSaved := s.logIn(w, self, state, admin); !isSaved && !showsTokens { // Nobody has the token.
		_, err = state.Revoke(admin, localUser())
	}
	return err
}

// logIn saves the token admin for the commands of this user.
func (s *serverFlags) logIn(w io.Writer, self enroll.Server, state *enroll.State, admin string) (isSaved bool) {
	own := savedCluster([]enroll.Server{self}, admin, state.Authority()) // This machine may not reach the front.
	name := addressOf(self)
	// A login with this name may be the only one for the cluster of the backup, or of the lost keys.
	if _, isRestored := enroll.RestoredFrom(s.StateDir); isRestored || s.origin == server.Lost {
		if name = saved.UnusedName(name); name != addressOf(self) {
			fmt.Fprintf(w, "Your earlier login stays. Choose this cluster with: %s %s\n\n", cli.Named("tandem use"), cli.Quote(name))
		}
	}
	switch isCurrent, err := saved.SaveAside(name, own); {
	case err != nil:
		fmt.Fprintf(w, "Commands on this machine must log in, too: %v\n\n", err)
		return false
	case isCurrent:
		fmt.Fprint(w, "Commands on this machine are logged in already.\n\n")
	}
	return true
}

// commandAt returns the command that uses a token of that kind with the server at addr.
func commandAt(kind enroll.Kind, addr, token string) string {
	if host, port, _ := net.SplitHostPort(addr); port == fmt.Sprint(enroll.DefaultPort) {
		addr = host
	} else if strings.Contains(addr, "/") {
		addr = "https://" + strings.Replace(addr, ":443/", "/", 1)
	}
	command := map[enroll.Kind]string{enroll.Join: cli.Named("tandem join"), enroll.JoinServer: cli.Named("tandem server --join"), enroll.Login: cli.Named("tandem login")}
	return command[kind] + " " + cli.Quote(addr) + " --token " + token
}

// addressOf returns the address of a server as people type it.
func addressOf(s enroll.Server) string {
	if s.API == enroll.DefaultPort {
		return s.Host
	}
	return net.JoinHostPort(s.Host, fmt.Sprint(s.API))
}
