package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/testkit/hostile"
)

// untrusted is a list with one untrusted text.
type untrusted string

func (s untrusted) Table() Table {
	return Table{Header: []string{"WHO", "WHY"}, Rows: [][]string{{"a", string(s)}}}
}
func (s untrusted) Names() iter.Seq[string] { return One(string(s)) }
func (s untrusted) Items() iter.Seq[any]    { return One(any(map[string]string{"why": string(s)})) }
func (s untrusted) MarshalJSON() ([]byte, error) {
	return json.Marshal([]map[string]string{{"why": string(s)}})
}

// hostileOutputs returns every place where commands print untrusted text, and the number of lines that it takes. Add
// new places here. The formats of -o are added automatically.
func hostileOutputs(t *testing.T) map[string]func(text string) (output string, lines int) {
	t.Helper()
	places := map[string]func(string) (string, int){
		"log": func(text string) (string, int) {
			var out bytes.Buffer
			logging.New(&out, slog.LevelInfo).Info(text, slog.String(text, text), slog.Any("error", errors.New(text))) //nolint:sloglint // Others choose parts of messages, too.
			return out.String(), 1
		},
		"error and hint": func(text string) (string, int) {
			return failing(Errorf(Failed, text, "%s", text))
		},
		"error and hint as JSON": func(text string) (string, int) {
			out, _ := failing(Errorf(Failed, text, "%s", text), "-o", "json")
			return out, 1
		},
		"completion": func(text string) (string, int) {
			words := CompleteWith([]string{text})
			return strings.Join(words, "\n"), 0
		},
	}
	for _, p := range printers {
		places["-o "+p.format] = func(text string) (string, int) {
			var out bytes.Buffer
			if err := p.whole(&out, untrusted(text)); err != nil {
				t.Error(err)
			}
			lines := map[string]int{"table": 2, "wide": 2, "json": 5}[p.format]
			return out.String(), max(lines, 1)
		}
		places["-o "+p.format+", as a stream"] = func(text string) (string, int) {
			var out bytes.Buffer
			if err := p.next(&out, untrusted(text), false); err != nil {
				t.Error(err)
			}
			return out.String(), 1 + strings.Count(out.String(), "---\n")
		}
	}
	return places
}

// failing returns the output of a command that fails with err.
func failing(err error, args ...string) (output string, lines int) {
	var out bytes.Buffer
	cmd := &cobra.Command{Use: "test", RunE: func(*cobra.Command, []string) error { return err }}
	AddOutput(cmd)
	Run(context.Background(), cmd, args, &out, &out)
	return out.String(), 2
}

func TestOutput_textOfOthersStaysText(t *testing.T) {
	places := hostileOutputs(t)
	for _, tt := range hostile.Texts {
		for where, show := range places {
			output, lines := show(tt.Text)
			if err := hostile.Find(output); err != nil {
				t.Errorf("%s in %s: %v", tt.What, where, err)
			}
			if n := strings.Count(output, "\n"); n != lines {
				t.Errorf("%s in %s takes %d lines, want %d: %.300q", tt.What, where, n, lines, output)
			}
		}
	}
}
