package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestRun_durationFlagsTakeDays(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"sub --timeout 2d":    "48h0m0s",
		"sub --timeout 1d12h": "36h0m0s",
		"sub --timeout 90s":   "1m30s",
		"sub --timeout 2":     `invalid argument "2" for "--timeout" flag: want a duration like`,
		"sub --help":          "--timeout duration   how long\n",
	} {
		root, sub := &cobra.Command{Use: "test"}, &cobra.Command{Use: "sub"}
		timeout := sub.Flags().Duration("timeout", 0, "how long")
		sub.Run = func(cmd *cobra.Command, _ []string) { cmd.Print(*timeout) }
		root.AddCommand(sub)
		var out bytes.Buffer
		Run(t.Context(), root, strings.Fields(args), &out, &out)
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s prints %q, want %q", args, &out, want)
		}
	}
}
