package node

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/process/peeruser"
)

func TestLocal_refusesOtherUsersUnlessTold(t *testing.T) {
	for _, tt := range []struct {
		flag, variable, keys string
		want, fails          bool
	}{
		{want: true},
		{flag: "true"},
		{variable: "1"},
		{flag: "false", variable: "true", want: true},
		{keys: "keys"},
		{variable: "perhaps", fails: true},
	} {
		t.Setenv(othersVar, tt.variable)
		l, cmd := &local{keys: tt.keys}, new(cobra.Command)
		l.addOthersFlag(cmd)
		if tt.flag != "" {
			cmd.Flags().Set(othersFlag, tt.flag)
		}
		err := l.chooseUsers(cmd)
		if want := tt.want && peeruser.IsSupported(); l.isOwnUserOnly != want || (err != nil) != tt.fails {
			t.Errorf("%+v: got %t, %v; want %t", tt, l.isOwnUserOnly, err, want)
		}
	}
}
