package poolset

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// With returns c and a pool for each of flags, which have the form NAME=COMMAND. Such a pool runs its program once for
// each job.
func (c Configs) With(flags []string) (Configs, error) {
	const hint = "give a name and a command, like --pool gzip=gzip or --pool 'thumb=convert - -resize 64x64 -'"
	for _, flag := range flags {
		name, line, ok := strings.Cut(flag, "=")
		command, err := splitWords(line)
		lacksCommand := !ok || err == nil && len(command) == 0
		switch _, isTaken := c[name]; {
		case name == "" || lacksCommand:
			return c, usererr.Errorf(usererr.Usage, hint, "--pool %q: not NAME=COMMAND", flag)
		case identity.CheckName(name) != nil:
			return c, usererr.Errorf(usererr.Usage, hint, "--pool: %w", identity.CheckName(name))
		case err != nil:
			return c, usererr.Errorf(usererr.Usage, `no shell runs the command; for one, write --pool "NAME=sh -c 'SCRIPT' sh"`, "--pool %s: %w", name, err)
		case isTaken:
			return c, usererr.Errorf(usererr.Usage, "give each pool its own name, also those in the settings file", "--pool %s: there is a pool of that name already", name)
		case c == nil:
			c = make(Configs)
		}
		c[name] = pool.Config{Command: command, Protocol: pool.Lines}
		if err := c[name].Check(); err != nil {
			return c, usererr.Errorf(usererr.Usage, "give a program in $PATH, or its path", "--pool %s: %w", name, err)
		}
	}
	return c, nil
}

// splitWords splits line as a shell does, with quotes and backslashes. It refuses what a shell would do more with.
func splitWords(line string) (words []string, err error) {
	var word strings.Builder
	var quote rune // The one that is open, or zero.
	isInWord, isEscaped := false, false
	for _, r := range line {
		switch {
		case isEscaped:
			if quote == '"' && !strings.ContainsRune("\"\\$`", r) {
				word.WriteByte('\\')
			}
			word.WriteRune(r)
			isEscaped = false
		case r == '\\' && quote != '\'':
			isEscaped = true
		case r == quote:
			quote = 0
		case quote != '\'' && strings.ContainsRune("$`", r), quote == 0 && strings.ContainsRune("|&;<>()", r):
			return nil, fmt.Errorf("%c needs a shell, or single quotes around it", r)
		case quote != 0:
			word.WriteRune(r)
		case r == '"' || r == '\'':
			quote = r
		case unicode.IsSpace(r):
			if isInWord {
				words = append(words, word.String())
			}
			word.Reset()
			isInWord = false
			continue
		default:
			word.WriteRune(r)
		}
		isInWord = true
	}
	if quote != 0 || isEscaped {
		return nil, errors.New("it ends within quotes, or after a backslash")
	}
	if isInWord {
		words = append(words, word.String())
	}
	return words, nil
}
