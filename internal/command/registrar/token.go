package registrar

import (
	"errors"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

func tokenCommand() *cobra.Command {
	var scopes []string
	var expires string
	cmd := &cobra.Command{
		Use:   "token DIR NAME",
		Short: "Add a token for a person or program",
		Long: `Make a token for a person or program, and print it. The file tokens gets only its
hash, so keep what is printed. The name is part of the token and cannot be changed.
Everything that the token starts belongs to that name.

  observe  see actors, nodes, everyone's work, events and metrics
  tools    use the tools at /mcp, and nothing else
  call     run endpoints and tools; list and cancel one's own work
  cancel   cancel actors and everyone's work
  admin    everything

The file gets two lines, one with the name and one with the hash. To revoke the
token, delete them; either is enough. "tandem cancel --by NAME" ends its work.`,
		Example: `  tandem keys token keys alice --scope call
  tandem keys token keys agents --scope tools --expires 30d`,
		Args: cli.Args("DIR", "NAME"),
	}
	cmd.Flags().StringSliceVar(&scopes, "scope", []string{string(keys.Observe)}, "what the token allows: observe, tools, call, cancel, admin")
	cmd.Flags().StringVar(&expires, "expires", "", "when the token expires: after a duration like 30d or 12h, or at a date like 2027-01-31, in UTC (default: never)")
	out := cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		t := newToken{API: cli.API, Name: args[1]}
		for _, s := range scopes {
			t.Scopes = append(t.Scopes, keys.Scope(s))
		}
		var err error
		if cmd.Flags().Changed("expires") {
			if t.Expires, err = ParseExpiry(expires, time.Now()); err != nil {
				return cli.Errorf(cli.Usage, "give a duration like 30d or 12h, a date like 2027-01-31, or a time like 2027-01-31T12:00:00Z", "--expires %.40q: %w", expires, err)
			}
		}
		t.Token, err = keys.NewToken{Owner: t.Name, Scopes: t.Scopes, Expires: t.Expires}.Add(args[0])
		if err != nil {
			if known := usererr.AboutKeys(err); known != nil {
				return known
			}
			return cli.Errorf(cli.Usage, "give a short name and scopes, like: tandem keys token keys alice --scope call,cancel", "%w", err)
		}
		printAdvice(cmd, out, "Keep this token: the file tokens has only its hash. If processes have copies of that file, copy it to them.")
		return out.Print(cmd.OutOrStdout(), t)
	}
	return cmd
}

// ParseExpiry returns the time that text names, which must be after now.
func ParseExpiry(text string, now time.Time) (at time.Time, err error) {
	number, isDays := strings.CutSuffix(text, "d")
	if days, err := strconv.ParseUint(number, 10, 24); isDays && err == nil { // These may be too many for a Duration.
		at = now.AddDate(0, 0, int(days))
	} else if d, err := duration.Parse(text); err == nil {
		at = now.Add(d)
	} else if at, err = keys.ParseExpiry(text); err != nil {
		return at, errors.New("neither a duration nor a date")
	}
	if !at.After(now) {
		return at, errors.New("not in the future")
	}
	// The file stores whole seconds, and years with four digits.
	if at = at.Add(time.Second - 1).Truncate(time.Second).UTC(); at.Year() > 9999 {
		return at, errors.New("after the year 9999")
	}
	return at, nil
}

// A newToken is the output of the command keys token.
type newToken struct {
	API     string       `json:"api"`
	Name    string       `json:"name"`
	Scopes  []keys.Scope `json:"scopes"`
	Token   string       `json:"token"`
	Expires time.Time    `json:"expires,omitzero"`
}

// Table has one line.
func (t newToken) Table() cli.Table {
	scopes := make([]string, len(t.Scopes))
	for i, s := range t.Scopes {
		scopes[i] = string(s)
	}
	return cli.Table{Header: []string{"NAME", "SCOPES", "TOKEN"}, Rows: [][]string{{t.Name, strings.Join(scopes, ","), t.Token}}}
}

// Names returns the name.
func (t newToken) Names() iter.Seq[string] { return cli.One(t.Name) }
