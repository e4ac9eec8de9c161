package cli

import (
	"io"
	"testing"

	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/process/peeruser"
)

func TestIsOwnUserOnly_unlessTold(t *testing.T) {
	for _, tt := range []struct {
		flag, variable string
		want, fails    bool
	}{
		{want: true},
		{flag: "true"},
		{variable: "1"},
		{flag: "false", variable: "true", want: true},
		{variable: "perhaps", fails: true},
	} {
		t.Setenv(otherUsersVar, tt.variable)
		flags := new(pflag.FlagSet)
		AddOtherUsers(flags)
		if tt.flag != "" {
			flags.Set(OtherUsersFlag, tt.flag)
		}
		got, err := IsOwnUserOnly(flags, io.Discard)
		if want := tt.want && peeruser.IsSupported(); got != want || (err != nil) != tt.fails {
			t.Errorf("%+v: got %t, %v; want %t", tt, got, err, want)
		}
	}
}
