package machine

import (
	"cmp"
	"os"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/trust/secret"
	"github.com/tandem-actors/tandem/internal/user/nodeenv"
)

const (
	secretVar     = "TANDEM_SECRET"
	secretFileVar = secretVar + "_FILE"
)

// A secretFlag is the flag --secret-file. No flag takes the secret itself, because other users can see flags.
type secretFlag struct{ file string }

func addSecret(cmd *cobra.Command) *secretFlag {
	f := new(secretFlag)
	cmd.Flags().StringVar(&f.file, "secret-file", "", "`file` with the secret that equal servers share; also $"+secretFileVar+", or the secret itself in $"+secretVar)
	return f
}

// read returns the secrets, if there are any. It removes their variables from the environment, so that no job finds them.
func (f *secretFlag) read() (secret.Set, error) {
	text, from := "", "$"+secretVar
	if usertext.Env(secretVar) != "" {
		text = os.Getenv(secretVar) // Parse cleans it.
	} else {
		f.file = cmp.Or(f.file, usertext.Env(secretFileVar))
	}
	err := nodeenv.WithholdSecret()
	if err != nil {
		return nil, err
	}
	if f.file != "" {
		if text, err = usertext.ReadFile(f.file); err != nil {
			hint := "give the path of a file that holds the secret, or the secret itself in $" + secretVar + "; " + secret.Hint
			return nil, cli.Errorf(cli.Usage, hint, "the file of the secret %w", err)
		}
		from = f.file
	}
	set, err := secret.Parse(text)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, secret.Hint, "%s: %w", from, err)
	}
	return set, nil
}
