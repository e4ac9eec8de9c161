package tandem

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/command/remote"
)

// guesses has, for some commands, the words that people try instead.
var guesses = map[string][]string{
	"actors":   {"list", "ls", "find", "get", "pools"},
	"cancel":   {"stop", "kill"},
	"check":    {"health", "doctor"},
	"exec":     {"call", "submit", "enqueue"},
	"explain":  {"why", "describe", "inspect"},
	"local":    {"up", "init", "dev"},
	"ps":       {"jobs"},
	"schedule": {"cron"},
}

// argumentHints has the hints for commands whose wrong arguments are probably meant for another command.
var argumentHints = map[string]string{
	"run":             "run a job with: node exec NAME; or a node with: node start",
	"server":          "run a Python app with: node start MODULE:APP; or a further server with: node server --join SERVER",
	"local":           "give a Python app as --app MODULE:APP, and a program as --pool NAME=COMMAND",
	"registrar drain": "drain a machine or a node with: registrar drain --node NAME",
	"keys token":      "give DIR and NAME; for the cluster of a server, use: node token login NAME",
}

const (
	hintSavedIsDown = "check that its server runs (node server), and that this machine can reach it"
	hintNoGateway   = "check that the cluster runs, and the URL in --gateway or $TANDEM_GATEWAY; that of a server begins with https://, or use: node login"
)

// fitHints gives cmd the hints that only tandem can give, because it has servers and saved clusters.
func fitHints(cmd *cobra.Command) {
	path := pathOf(cmd)
	cmd.SuggestFor = guesses[path]
	if hint, check := argumentHints[path], cmd.Args; hint != "" {
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			if err := check(cmd, args); err != nil {
				return cli.Errorf(cli.Usage, hint, "%w", err)
			}
			return nil
		}
	}
	if run, bearer := cmd.RunE, cli.BearerOf(cmd); bearer != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			err := run(cmd, args)
			if e, ok := errors.AsType[*cli.Error](err); ok {
				e.Hint = hintFor(e, bearer.IsSaved())
			}
			return err
		}
	}
}

// hintFor returns the hint of e for a cluster that is saved, or that the user has named.
func hintFor(e *cli.Error, isSaved bool) string {
	switch file, isOfFile := errors.AsType[*keys.Error](e); {
	case !isSaved:
		return strings.Replace(e.Hint, remote.HintNoGateway, hintNoGateway, 1)
	case isOfFile: // Another login would not mend the file.
		return file.Hint
	}
	return strings.NewReplacer(remote.HintNoGateway, hintSavedIsDown, asking.HintNoAnswer(), hintSavedIsDown).Replace(e.Hint)
}
