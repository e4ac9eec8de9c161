package cli

import (
	"fmt"
	"io"
	"runtime"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/process/peeruser"
)

// OtherUsersFlag is the flag that opens a cluster without keys to all users of the machine.
const OtherUsersFlag = "allow-other-users"

const otherUsersVar = "TANDEM_ALLOW_OTHER_USERS"

// AddOtherUsers adds [OtherUsersFlag] to flags.
func AddOtherUsers(flags *pflag.FlagSet) {
	flags.Bool(OtherUsersFlag, false, "without keys, let every user of this machine run and cancel work, with your rights; also $"+otherUsersVar)
}

// IsOwnUserOnly reports whether a process without keys refuses the other users of this machine. It tells w if the process
// should, but cannot.
func IsOwnUserOnly(flags *pflag.FlagSet, w io.Writer) (_ bool, err error) {
	allowsOthers, _ := flags.GetBool(OtherUsersFlag) // The demo has no such flag.
	if text := usertext.Env(otherUsersVar); text != "" && !flags.Changed(OtherUsersFlag) {
		if allowsOthers, err = strconv.ParseBool(text); err != nil {
			return false, Errorf(Usage, "set it to true or false", "$%s is %q", otherUsersVar, text)
		}
	}
	if allowsOthers {
		return false, nil
	}
	isSupported := peeruser.IsSupported()
	if !isSupported && runtime.GOOS == "linux" { // The manual says so for other systems.
		fmt.Fprintln(w, "note: this kernel does not say who connects, so every user of this machine can use the cluster; --keys prevents that")
	}
	return isSupported, nil
}
