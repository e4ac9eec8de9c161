package node

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestConnection_followsOneRule(t *testing.T) {
	testkit.WithoutSettings(t)
	const nats, http = "nats://n:1", "http://g:1"
	for _, tt := range []struct{ cluster, gateway, flags, want string }{
		{"", "", "", runner.DefaultURL},
		{"", http, "", http},
		{nats, http, "", nats},
		{nats, http, "--token-file f", http},
		{nats, "", "--gateway http://flag:1", "http://flag:1"},
		{"", http, "--nats nats://flag:1", "nats://flag:1"},
		{"", "", "--nats " + nats + " --gateway " + http, http},
		{nats, "", "--token-file f", "--token-file: only gateways"},
	} {
		t.Setenv(clusterVar, tt.cluster)
		t.Setenv(gatewayVar, tt.gateway)
		cmd := new(cobra.Command)
		c := addConnection(cmd)
		if err := cmd.ParseFlags(strings.Fields(tt.flags)); err != nil {
			t.Fatal(err)
		}
		got := c.address(cmd)
		if _, err := c.usesGateway(cmd); err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}

func TestCommands_refuseFlagsThatDoNotFit(t *testing.T) {
	for args, want := range map[string]string{
		"exec a -j 2":                        "--jobs is only for --each",
		"exec a --each=":                     "--each: empty",
		"exec a --each /no/such/file":        "/no/such/file",
		"exec a --each - -i":                 "no standard input",
		"exec a --each - -j -1":              "--jobs -1",
		"exec a --each - -d -k":              "both -d and --keep-order",
		"exec a --each - --unattended 1m":    "unattended only with -d",
		"exec a --group=":                    "--group: empty",
		"exec a --group \x07":                "one line",
		"exec a --replace":                   "only for --group",
		"exec a --priority 1000001":          "a priority must",
		"exec a --priority 0 --fetch x":      "a queued run cannot",
		"exec a --group g -d --send x":       "a queued run cannot",
		"exec a --each - --halt now":         `--halt "now"`,
		"exec a --each - --json 1":           "has no placeholder",
		`exec a --each - --json {"a":{}`:     "not JSON",
		"exec a --lost-after 1m":             "only runs have a lease",
		"exec a -d --lost-after 0":           "from 10s to 6d",
		"exec a -d --lost-after=":            "from 10s to 6d",
		"exec a --label x":                   "only runs have one",
		"exec a -d --label \x07":             "one line",
		"exec a --queue --unattended 0":      "would end at once",
		"exec a --retries -1":                "a number from 0",
		"exec a --retry-on never":            "one or more of error",
		"exec a --retry-delay 0":             "above 0s",
		"exec a --retries 1 -i":              "both -i and --retries",
		"exec a --retries 1 --send x":        "a queued run cannot",
		"exec a --delay=":                    "want a duration",
		"exec a --delay 1s --at 2030-01-31":  "both --delay and --at",
		"exec a --delay 1s --each -":         "would add up",
		"exec a --at noon":                   "want a time",
		"exec a --expires 0":                 "above 0s",
		"exec a --requeue-on-drain -i":       "both -i and --requeue-on-drain",
		"exec a --unique-while waiting":      "without --unique",
		"exec a --unique x --unique-while=":  "want open or waiting",
		"exec a --unique=":                   "--unique: empty",
		"exec a --unique x --each -":         "both --each and --unique",
		"exec a --id 3f2a91c4":               "not a UUID",
		"exec a --after=":                    "not the id",
		"exec a --after x --after-tree y":    "only one --after",
		"exec a --after-any":                 "needs something",
		"cancel --tree echo":                 "only for the id",
		"cancel --tree --by ann":             "only for the id",
		"wait --tree night":                  "only for the id",
		"runs --tree=":                       "not the id",
		"logs 3f2a91c4 --attempt 0":          "out of range",
		"retry night":                        "node batch retry",
		"runs --state done":                  "the states are queued, running",
		"runs --since yesterday":             "not a time",
		"runs --batch 3f2a91c4":              "not the whole id",
		"wait":                               "missing ID",
		"wait 3f2a91c4 \x07":                 "neither an id nor a label",
		"wait 3f2a91c4 --label night":        "3f2a91c4",
		"cancel --label=":                    "neither an id nor a label",
		"cancel --label night --by=":         "--by: empty",
		"cancel --label night --all":         "both --label and --all",
		"batch limit night many":             "not a limit",
		"batch retry night --also ok":        "not one of lost",
		"cancel 3f2a91c4 --reason too large": `"large" is not an id`,
	} {
		if code, stderr := node(t, strings.Split(args, " ")...); code != cli.Usage || !strings.Contains(stderr, want) || !strings.Contains(stderr, "\n  hint: ") {
			t.Errorf("node %s exits %d, prints %q", args, code, stderr)
		}
	}
}

func TestParseTime_takesDurationsAndLocalTimes(t *testing.T) {
	now := time.Date(2030, 1, 31, 12, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"90m":                  "2030-01-31 09:30:00",
		"2d":                   "2030-01-29 11:00:00",
		"2030-01-02":           "2030-01-01 23:00:00",
		"2030-01-02 18:00":     "2030-01-02 17:00:00",
		"2030-01-02T18:00:05Z": "2030-01-02 18:00:05",
	} {
		if got, err := parseTime("--since", text, now); err != nil || got.UTC().Format(time.DateTime) != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}
