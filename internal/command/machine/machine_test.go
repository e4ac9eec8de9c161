//go:build unix

package machine

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestCommands_sayWhatToDoAboutWrongInput(t *testing.T) {
	t.Parallel()
	token := "join~tdm_" + strings.Repeat("S", 26) + "." + strings.Repeat("P", 26)
	closed := testkit.FreeAddr(t)
	for args, want := range map[string]string{
		"join":                                   "has not joined a cluster yet",
		"join --token " + token:                  "missing SERVER",
		"join " + token:                          "neither HOST nor HOST:PORT",
		"join " + closed + " --token " + token:   "its firewall opens this port",
		"join " + closed + " --token join~tdm_S": "the token is incomplete",
		"join --token-file " + token:             "the file of the token does not exist",
		"join --token a --token-file b":          "both --token and --token-file",
		"join --pool gzip --token " + token:      "not NAME=COMMAND",
		"server --join " + closed:                "needs both --join and a token",
		"server --token " + token:                "needs both --join and a token",
		"server --advertise a.example:8400":      "give it without a port",
		"server --gateway 8080":                  "not host:port",
		"server --peers a.example":               "needs a secret",
		"server --keys-from /missing":            "/missing/node",
		"server --keys-from k --join a.example":  "neither --join nor a token",
		"server --front a:x":                     "neither HOST nor HOST:PORT",
		"server --certificate-names *.example":   "not a name or an address",
		"token join":                             "run this on the machine of a server",
		"token join --expires yesterday":         "neither a duration nor a date",
		"token login a/b":                        "give a short name",
		"token login bob --scope root":           "no such scope",
	} {
		root := &cobra.Command{Use: "program"}
		root.AddCommand(Commands().Make("")...)
		dir := t.TempDir()
		var out bytes.Buffer
		code := cli.Run(t.Context(), root, append(strings.Fields(args), "--state-dir", dir), &out, &out)
		if got := out.String(); code == cli.OK || !strings.Contains(got, want) || !strings.Contains(got, "hint: ") || strings.Contains(got, token) {
			t.Errorf("%s exits %d and prints %q, want %q and a hint", args, code, got, want)
		}
		if _, err := os.Stat(filepath.Join(dir, "keys")); err == nil {
			t.Errorf("%s has left keys", args)
		}
	}
}

func TestExplain_hasAHintForEachFailure(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{
		enroll.ErrFalseServer: "the token was not sent",
		enroll.ErrNoEnrolling: "takes tokens",
		enroll.ErrSkew:        "set the clock",
		web.Problemf(http.StatusUnauthorized, enroll.CodeExpired, "it has expired"): "token join",
	} {
		if got, ok := enroll.Explain(fmt.Errorf("server a: %w", err), enroll.Join).(*cli.Error); !ok || !strings.Contains(got.Hint, want) {
			t.Errorf("%v: got %+v, want the hint %q", err, got, want)
		}
	}
}
