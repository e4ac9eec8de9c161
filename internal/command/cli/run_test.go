package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"strings"
	"testing"
	"unicode"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/fault"
)

type greeting struct {
	Text string `json:"text"`
}

func (g greeting) Names() iter.Seq[string] { return One(g.Text) }

// A party is a list of greetings.
type party struct {
	API       string     `json:"api"`
	Greetings []greeting `json:"greetings"`
}

func (p party) Table() Table {
	t := Table{Header: []string{"TEXT", "LENGTH"}, Wide: 1}
	for _, g := range p.Greetings {
		t.Rows = append(t.Rows, []string{g.Text, fmt.Sprint(len(g.Text))})
	}
	return t
}

func (p party) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, g := range p.Greetings {
			if !yield(g.Text) {
				return
			}
		}
	}
}

func (p party) Items() iter.Seq[any] {
	return func(yield func(any) bool) {
		for _, g := range p.Greetings {
			if !yield(g) {
				return
			}
		}
	}
}

func (g greeting) Table() Table {
	return Table{Header: []string{"TEXT"}, Rows: [][]string{{g.Text}}}
}

// newRoot returns a small command tree. `tool fail` returns err.
func newRoot(err error) *cobra.Command {
	root := &cobra.Command{Use: "tool", Short: "A tool"}
	greet := &cobra.Command{Use: "greet NAME", Short: "Greet", Args: Args("NAME")}
	out := AddOutput(greet)
	greet.Flags().Uint8("times", 1, "how often")
	greet.RunE = func(cmd *cobra.Command, args []string) error {
		return out.Print(cmd.OutOrStdout(), greeting{"hello " + args[0]})
	}
	fail := &cobra.Command{Use: "fail", Short: "Fail", RunE: func(*cobra.Command, []string) error { return err }}
	group := &cobra.Command{Use: "group", Short: "A group"}
	group.AddCommand(&cobra.Command{Use: "inner", RunE: func(*cobra.Command, []string) error { return nil }})
	root.AddCommand(greet, fail, group, VersionCommand())
	return root
}

// Some terminals interpret characters that JSON does not have to escape.
func TestOutput_noFormatCommandsATerminal(t *testing.T) {
	const text = "\u009b31m\x7f\u202e\U000e0041ö 日\u3000<b>"
	for _, format := range Formats() {
		code, stdout, _ := run(t, nil, "greet", text, "-o", format)
		if i := strings.IndexFunc(stdout, func(r rune) bool { return r != '\n' && !unicode.IsGraphic(r) }); code != OK || i >= 0 {
			t.Errorf("-o %s exits %d, prints %q", format, code, stdout)
		}
		if strings.HasPrefix(format, "json") {
			var got greeting
			if err := json.Unmarshal([]byte(stdout), &got); err != nil || got.Text != "hello "+text || !strings.Contains(stdout, "ö 日\u3000<b>") {
				t.Errorf("-o %s prints %q, which is %q, %v", format, stdout, got.Text, err)
			}
		}
	}
}

func run(t *testing.T, err error, args ...string) (code Code, stdout, stderr string) {
	t.Helper()
	var o, e bytes.Buffer
	code = Run(t.Context(), newRoot(err), args, &o, &e)
	return code, o.String(), e.String()
}

func TestRun_saysWhatIsWrongAndWhatToDo(t *testing.T) {
	for _, tt := range []struct {
		args string
		want string
	}{
		{"gret bob", "error: unknown command \"gret\"\n  hint: did you mean tool greet?\n"},
		{"zzz", "error: unknown command \"zzz\"\n  hint: see tool --help\n"},
		{"group zzz", "error: unknown command \"zzz\"\n  hint: see tool group --help\n"},
		{"help zzz", "error: no help about \"zzz\"\n  hint: see tool --help\n"},
		{"greet --zzz bob", "error: unknown flag: --zzz\n  hint: see tool greet --help\n"},
		{"greet", "error: missing NAME\n  hint: usage: tool greet NAME [flags]\n"},
		{"greet bob eve", "error: unexpected argument \"eve\"\n  hint: usage: tool greet NAME [flags]\n"},
		{"fail extra", "error: unexpected argument \"extra\"\n  hint: usage: tool fail [flags]\n"},
		{"greet bob -o xml", "error: invalid argument \"xml\" for \"-o, --output\" flag: want one of table, wide, json, jsonl, yaml, name\n  hint: see tool greet --help\n"},
		{"greet bob --times x", "error: invalid argument \"x\" for \"--times\" flag: want a whole number\n  hint: see tool greet --help\n"},
		{"greet bob --times 999", "error: invalid argument \"999\" for \"--times\" flag: it is out of range\n  hint: see tool greet --help\n"},
		{"greet --zzz bob -o json", `{"error":{"code":"usage","message":"unknown flag: --zzz","hint":"see tool greet --help"}}` + "\n"},
		{"greet --outptu json bob", "error: unknown flag: --outptu\n  hint: did you mean --output?\n"},
		{"greet -z bob", "error: unknown shorthand flag: 'z' in -z\n  hint: see tool greet --help\n"},
		{"greet --zzz bob -o jsonl", `{"error":{"code":"usage","message":"unknown flag: --zzz","hint":"see tool greet --help"}}` + "\n"},
		{"--output=json zzz", `{"error":{"code":"usage","message":"unknown flag: --output","hint":"see tool --help"}}` + "\n"},
	} {
		code, stdout, stderr := run(t, nil, strings.Fields(tt.args)...)
		if code != Usage || stdout != "" || stderr != tt.want {
			t.Errorf("tool %s exits %d, prints %q and %q, want %d and %q", tt.args, code, stdout, stderr, Usage, tt.want)
		}
	}
}

func TestRun_exitCodeFollowsCause(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want Code
	}{
		{nil, OK},
		{errors.New("broken"), Failed},
		{fmt.Errorf("find x: %w", fault.ErrNotFound), NotFound},
		{fmt.Errorf("list: %w", context.DeadlineExceeded), Timeout},
		{fmt.Errorf("listen: %w", fs.ErrPermission), Permission},
		{fmt.Errorf("list: %w", Errorf(Unreachable, "start it", "no answer")), Unreachable},
	} {
		code, _, stderr := run(t, tt.err, "fail")
		if code != tt.want {
			t.Errorf("an error %v exits %d, want %d", tt.err, code, tt.want)
		}
		if tt.err != nil && !strings.HasPrefix(stderr, "error: "+tt.err.Error()+"\n") {
			t.Errorf("an error %v prints %q", tt.err, stderr)
		}
	}
}

func TestRun_noRegistrarHasAHint(t *testing.T) {
	code, _, stderr := run(t, fmt.Errorf("find x: %w", fault.ErrUnreachable), "fail")
	if code != Unreachable || !strings.Contains(stderr, "\n  hint: is a registrar running there?") {
		t.Errorf("exits %d, prints %q", code, stderr)
	}
}

func TestRun_errorIsOneLine(t *testing.T) {
	_, _, stderr := run(t, errors.New("a\nb\x1b[31mc"), "fail")
	if want := "error: a b�[31mc\n"; stderr != want {
		t.Errorf("printed %q, want %q", stderr, want)
	}
}

func TestRun_errorQuotesNoToken(t *testing.T) {
	secret := strings.Repeat("SECRET", 5)
	_, _, stderr := run(t, nil, "greet", "Ann", "join~tdm_"+secret+".PIN")
	if !strings.Contains(stderr, `unexpected argument "join~tdm_xxxxx`) || strings.Contains(stderr, secret) {
		t.Errorf("printed %q, want the token without its secret", stderr)
	}
}

func TestPrintError_hintQuotesNoToken(t *testing.T) {
	t.Parallel()
	secret := strings.Repeat("SECRET", 5)
	for _, asJSON := range []bool{false, true} {
		var out strings.Builder
		printError(&out, Errorf(Usage, "write --token join~tdm_"+secret, "no token"), asJSON)
		if text := out.String(); !strings.Contains(text, "join~tdm_xxxxx") || strings.Contains(text, secret) {
			t.Errorf("printed %q, want the token without its secret", text)
		}
	}
}

func TestRun_helpAndTopics(t *testing.T) {
	for args, want := range map[string]string{
		"":                "Usage:",
		"--help":          "Usage:",
		"group":           "tool group [command]",
		"help greet":      "tool greet NAME [flags]",
		"help group":      "inner",
		"help exit-codes": "no registrar is reachable",
	} {
		code, stdout, stderr := run(t, nil, strings.Fields(args)...)
		if code != OK || !strings.Contains(stdout, want) || stderr != "" {
			t.Errorf("tool %s exits %d, prints %q and %q, want %q", args, code, stdout, stderr, want)
		}
	}
}

func TestRun_everyFormat(t *testing.T) {
	for format, want := range map[string]string{
		"table": "TEXT\nhello bob\n",
		"wide":  "TEXT\nhello bob\n",
		"json":  "{\n  \"text\": \"hello bob\"\n}\n",
		"jsonl": "{\"text\":\"hello bob\"}\n",
		"yaml":  "text: hello bob\n",
		"name":  "hello bob\n",
	} {
		if _, stdout, _ := run(t, nil, "greet", "bob", "-o", format); stdout != want {
			t.Errorf("-o %s prints %q, want %q", format, stdout, want)
		}
	}
	for _, p := range printers {
		if p.whole == nil || p.next == nil {
			t.Errorf("format %s is incomplete", p.format)
		}
	}
}

func TestOutput_listsInEveryFormat(t *testing.T) {
	two := party{"v1", []greeting{{"hi"}, {"yes"}}}
	for _, tt := range []struct {
		format string
		list   party
		want   string
	}{
		{"table", two, "TEXT\nhi\nyes\n"},
		{"wide", two, "TEXT  LENGTH\nhi    2\nyes   3\n"},
		{"jsonl", two, "{\"text\":\"hi\"}\n{\"text\":\"yes\"}\n"},
		{"yaml", two, "api: v1\ngreetings:\n  - text: hi\n  - text: \"yes\"\n"},
		{"name", two, "hi\nyes\n"},
		{"json", party{"v1", []greeting{}}, "{\n  \"api\": \"v1\",\n  \"greetings\": []\n}\n"},
		{"yaml", party{"v1", []greeting{}}, "api: v1\ngreetings: []\n"},
		{"jsonl", party{}, ""},
		{"name", party{}, ""},
	} {
		o, b := new(Output), new(strings.Builder)
		if err := errors.Join(o.Set(tt.format), o.Print(b, tt.list)); err != nil || b.String() != tt.want {
			t.Errorf("-o %s prints %q, %v, want %q", tt.format, b.String(), err, tt.want)
		}
	}
}

// YAML output has the same values as JSON output, even for strings that look like other types.
func TestOutput_yamlKeepsHostileTexts(t *testing.T) {
	for _, text := range []string{
		"", " ", "yes", "null", "~", "1", "1e3", "0x1f", "- a", "a: b", "# no", "a\nb", "a\r\nb\n", "\t", "\x00\x1b[2J", "\x7f\u2028\u0085",
		"\ufeffbom", "{a: b}", "[", "'", "\"", "\\", "!!binary x", "&a", "*a", "%", "@", "`", "---", "...", "2026-11-21", "<<", "=", "日本", "😀",
		"\xff", strings.Repeat("long ", 100), strings.Repeat("x", 3000),
	} {
		o, b := new(Output), new(strings.Builder)
		want := party{text, []greeting{{text}}}
		if err := errors.Join(o.Set("yaml"), o.Print(b, want)); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		var got map[string]any
		err := yaml.Unmarshal([]byte(b.String()), &got)
		text = strings.ToValidUTF8(text, "\ufffd") // As JSON has it.
		if diff := cmp.Diff(map[string]any{"api": text, "greetings": []any{map[string]any{"text": text}}}, got); err != nil || diff != "" {
			t.Errorf("%q is printed as %q, %v: %s", text, b.String(), err, diff)
		}
	}
}

func TestVersionCommand_isReadByPrograms(t *testing.T) {
	_, stdout, _ := run(t, nil, "version", "-o", "json")
	var v Version
	if err := json.Unmarshal([]byte(stdout), &v); err != nil || v.Go == "" {
		t.Errorf("printed %q: %v", stdout, err)
	}
}

func TestOutput_streamHasOneHeader(t *testing.T) {
	var b bytes.Buffer
	o := &Output{printer: printers[0]}
	for _, text := range []string{"one", "\x1b[2Jtwo"} {
		if err := o.Next(&b, greeting{text}); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := b.String(), "TEXT\none\n�[2Jtwo\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
}

func TestOutput_yamlStreamIsManyDocuments(t *testing.T) {
	var b bytes.Buffer
	o := new(Output)
	if err := o.Set("yaml"); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"one", "two"} {
		if err := o.Next(&b, greeting{text}); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := b.String(), "text: one\n---\ntext: two\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
}
