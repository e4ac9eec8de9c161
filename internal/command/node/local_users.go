package node

import (
	"fmt"
	"os"
	"runtime"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/process/peeruser"
)

const (
	othersFlag = "allow-other-users"
	othersVar  = "TANDEM_ALLOW_OTHER_USERS"

	// ownUserFlag is the hidden flag with which node local tells its children to refuse other users.
	ownUserFlag = "own-user-only"
)

// addOthersFlag gives cmd the flag that lets other users in.
func (l *local) addOthersFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&l.allowsOthers, othersFlag, false, "without keys, let every user of this machine run and cancel work, with your rights; also $"+othersVar)
}

// chooseUsers decides whether the cluster refuses the other users of this machine. With keys, tokens decide who may use it.
func (l *local) chooseUsers(cmd *cobra.Command) (err error) {
	if text := os.Getenv(othersVar); text != "" && !cmd.Flags().Changed(othersFlag) {
		if l.allowsOthers, err = strconv.ParseBool(text); err != nil {
			return cli.Errorf(cli.Usage, "set it to true or false", "$%s is %q", othersVar, text)
		}
	}
	isWanted := l.keys == "" && !l.allowsOthers
	l.isOwnUserOnly = isWanted && peeruser.IsSupported()
	if isWanted && !l.isOwnUserOnly && runtime.GOOS == "linux" { // The manual says so for other systems.
		fmt.Fprintln(cmd.ErrOrStderr(), "note: this kernel does not say who connects, so every user of this machine can use the cluster; --keys prevents that")
	}
	return nil
}

// ownUserArg returns the argument that passes the decision of chooseUsers to a child.
func (l *local) ownUserArg() string {
	return "--" + ownUserFlag + "=" + strconv.FormatBool(l.isOwnUserOnly)
}
