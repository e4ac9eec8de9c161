package machine

import (
	"bufio"
	"errors"
	"io/fs"
	"os"
	"strings"
	"unsafe"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/textfile"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

const (
	joinTokenVar  = "TANDEM_JOIN_TOKEN"
	loginTokenVar = "TANDEM_TOKEN"
)

// tokenFlags are the ways to give a command a token.
type tokenFlags struct{ text, file, variable string }

// addToken gives cmd the flags for a token. variable may have the token, and variable_FILE the path of its file.
func addToken(cmd *cobra.Command, variable string) *tokenFlags {
	f := &tokenFlags{variable: variable}
	cmd.Flags().StringVar(&f.text, "token", "", "the `token` that the server has printed; other users of this machine can see flags for a moment, but not $"+variable)
	cmd.Flags().StringVar(&f.file, "token-file", "", "`file` with the token, or - for standard input; also $"+variable+"_FILE")
	return f
}

// read returns the token, or "" if there is none. It removes the token from the environment and from the arguments of
// this process, so that no job finds it.
func (f *tokenFlags) read(cmd *cobra.Command) (string, error) {
	inVariable := usertext.Env(f.variable)
	if err := os.Unsetenv(f.variable); err != nil {
		return "", err
	}
	switch {
	case f.text != "" && f.file != "":
		return "", cli.Errorf(cli.Usage, "leave out one of them", "both --token and --token-file")
	case f.text != "":
		token := strings.Clone(usertext.Clean(f.text))
		hideArgument(os.Args, token)
		return token, nil
	case f.file == "-":
		lines := bufio.NewScanner(textfile.NewReader(cmd.InOrStdin()))
		lines.Scan()
		return usertext.Clean(lines.Text()), lines.Err()
	case f.file != "":
		return readTokenFile(f.file)
	case inVariable != "":
		return inVariable, nil
	case usertext.Env(f.variable+"_FILE") != "":
		return readTokenFile(usertext.Env(f.variable + "_FILE"))
	}
	return "", nil
}

// hideArgument overwrites token in args, and so in all strings that share their memory. On Unix, that is the memory which
// the list of processes shows.
func hideArgument(args []string, token string) {
	for _, arg := range args {
		if strings.Contains(arg, token) && usertext.Clean(strings.TrimPrefix(arg, "--token=")) == token {
			shown := unsafe.Slice(unsafe.StringData(arg), len(arg))[strings.LastIndex(arg, token):]
			copy(shown, strings.Repeat("x", len(token)))
		}
	}
}

func readTokenFile(path string) (string, error) {
	token, err := keys.ReadToken(path)
	if errors.Is(err, fs.ErrNotExist) { // The path is not quoted, because it may be the token.
		return "", cli.Errorf(cli.Permission, "give the path of a file that holds the token, or the token itself with --token", "the file of the token does not exist")
	}
	return token, usererr.ExplainKeys(err)
}
