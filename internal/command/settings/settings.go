// Package settings completes the flags of a command from the environment and from a
// settings file.
//
// A flag on the command line takes precedence, then the environment, then the file, then the default. Every value is
// set through its flag, so it means the same in all three places. The environment and the file also accept looser
// forms, such as "yes", "30 S" or "a, b". Sections of the file that have no flags, such as pools, are decoded into
// structs. An unknown key is an error that names its line, and so is a file with more than one YAML document.
package settings

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// envPrefix is the prefix of all environment variables.
const envPrefix = "TANDEM_"

// byDefault is the origin of a setting that has its default value.
const byDefault = "default"

// A Key is a setting of a command.
type Key struct {
	// Name is the key in the file, like limits.buffer. The environment variable for that
	// is TANDEM_LIMITS_BUFFER.
	Name string
	// Flag is the name of its flag.
	Flag string
}

// Env returns the name of the key's environment variable.
func (k Key) Env() string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(k.Name, ".", "_"))
}

// fromEnv returns the value of the variable of k.
func (k Key) fromEnv() string {
	if k.Name == "state_dir" {
		return usertext.EnvDir(k.Env())
	}
	return usertext.Env(k.Env())
}

// A Value is a setting, and where its value comes from.
type Value struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Origin string `json:"origin"` // default, --flag, $VARIABLE, or file:line.
	flag   string // name of its flag, if it has one

	isFlagHidden bool // Errors then name the key.
}

func (v Value) isFromEnvOrFile() bool {
	return v.Origin != byDefault && !strings.HasPrefix(v.Origin, "--")
}

// Apply sets each flag that the user did not give, from the environment or from
// file, which may be nil, and returns all settings with their origins.
func Apply(flags *pflag.FlagSet, keys []Key, file *File) (List, error) {
	var all List
	for _, k := range keys {
		f := flags.Lookup(k.Flag)
		_, inEnv := os.LookupEnv(k.Env())
		entry, inFile := file.find(k.Name)
		origin := byDefault
		var err error
		switch {
		case f.Changed:
			origin = "--" + cli.TypedAs(flags, k.Flag)
		case inEnv:
			origin, err = "$"+k.Env(), set(f.Value, k.fromEnv())
		case inFile:
			origin, err = file.at(entry.line), set(f.Value, entry.text)
		}
		if err != nil {
			hint := "the value is that of --" + k.Flag + ": " + f.Usage
			if f.Hidden {
				hint = k.Name + ": " + f.Usage
			}
			if m, ok := errors.AsType[*formatError](err); ok {
				hint = m.hint + "; " + hint
			}
			return nil, cli.Errorf(cli.Usage, hint, "%s: %s: %w", origin, k.Name, err)
		}
		all = append(all, Value{k.Name, show(f.Value), origin, k.Flag, f.Hidden})
	}
	return append(all, file.sections()...), nil
}

// set sets v from text, which may have any form that [normalize] accepts.
func set(v pflag.Value, text string) error {
	text, err := normalize(text, v.Type())
	if err != nil {
		return err
	}
	return v.Set(text)
}

// show returns a value as the user would write it after its flag.
func show(v pflag.Value) string {
	text := v.String()
	if _, isList := v.(pflag.SliceValue); isList { // pflag puts lists in brackets. An IPv6 address must keep its own.
		text = text[1 : len(text)-1]
	}
	return text
}

// A List is all settings of a command.
type List []Value

// WithOrigin returns err, a usage error about the value of flag. If that value comes from the environment or the file,
// the error begins with its origin. If err is nil, so is the result. Other errors, and those about a value from the
// command line or a default, are returned unchanged.
func (l List) WithOrigin(flag string, err error) error {
	i := slices.IndexFunc(l, func(v Value) bool { return flag != "" && v.flag == flag })
	e, ok := errors.AsType[*cli.Error](err)
	if !ok || i < 0 || !l[i].isFromEnvOrFile() {
		return err
	}
	if rest, ok := strings.CutPrefix(e.Error(), "--"+flag); ok && l[i].isFlagHidden {
		return cli.Errorf(e.Code, e.Hint, "%s: %s%s", l[i].Origin, l[i].Key, rest)
	}
	return &cli.Error{Code: e.Code, Err: fmt.Errorf("%s: %w", l[i].Origin, e.Err), Hint: e.Hint}
}

// Table implements [cli.Tabular].
func (l List) Table() cli.Table {
	t := cli.Table{Header: []string{"KEY", "VALUE", "FROM"}}
	for _, v := range l {
		t.Rows = append(t.Rows, []string{v.Key, v.Value, v.Origin})
	}
	return t
}

// Names implements [cli.Tabular].
func (l List) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, v := range l {
			if !yield(v.Key) {
				return
			}
		}
	}
}

// Items implements [cli.List].
func (l List) Items() iter.Seq[any] {
	return func(yield func(any) bool) {
		for _, v := range l {
			if !yield(v) {
				return
			}
		}
	}
}

// Changed returns the keys with a flag that have another value in next. Values inside sections have no flag, and are
// not compared.
func (l List) Changed(next List) (keys []string) {
	for _, v := range l {
		if v.flag != "" && slices.ContainsFunc(next, func(n Value) bool { return n.flag == v.flag && n.Value != v.Value }) {
			keys = append(keys, v.Key)
		}
	}
	return keys
}
