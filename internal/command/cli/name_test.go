package cli

import "testing"

func testNaming(program string) *naming {
	return &naming{program, Commands{"exec": nil, "runs": nil, "cancel": nil, "actors": nil, "registrar": nil}}
}

// inNodeAndRegistrar is the naming of the programs node and registrar.
var inNodeAndRegistrar *naming

func TestNamed_renamesCommands(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"tandem runs": "td runs",
		"see: tandem runs; or: tandem registrar list -o wide":      "see: td runs; or: td registrar list -o wide",
		`"tandem exec" and "tandem actors"`:                        `"td exec" and "td actors"`,
		"the codes of \"tandem\nhelp exit-codes\"":                 "the codes of \"td\nhelp exit-codes\"",
		"  tandem cancel $(tandem exec -d x) # one\n  tandem runs": "  td cancel $(td exec -d x) # one\n  td runs",
		`printf 'b\na' | tandem exec sort --json '"x"'`:            `printf 'b\na' | td exec sort --json '"x"'`,
		"the cluster's keys: tandem exec, the nodes' keys":         "the cluster's keys: td exec, the nodes' keys",
		"usage: td registrar list":                                 "usage: td registrar list",
	} {
		if got := testNaming("td").rewrite(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestNamed_namesNodeAndRegistrarForTheCommandsThatTheyHave(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"tandem runs; tandem nodes -o wide":           "node runs; registrar nodes -o wide",
		"\"tandem\nstatus\"":                          "\"registrar\nstatus\"",
		"tandem start, tandem registrar start":        "node start, registrar start",
		"tandem drain a; tandem registrar drain":      "tandem drain a; registrar drain",
		"tandem keys rotate --step use":               "registrar keys rotate --step use",
		"tandem actors wait a; tandem evict --dead a": "tandem actors wait a; tandem evict --dead a",
		"tandem server, tandem machines":              "tandem server, tandem machines",
	} {
		if got := inNodeAndRegistrar.rewrite(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestNamed_leavesProseAndTheTextOfUsers(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"the node runs", "some node runs", "a registrar list", "node app.js", "the package tandem or", "tandem list",
		"--tandem runs", "bin/tandem runs", "tandem runs-out", "tandem", "tandem ", "tandem-1 runs", "tandem  runs",
		"try " + Quote("tandem cancel"), Quote("x tandem cancel"), Quote("it's tandem cancel"), "--by=" + Quote("x tandem runs"),
		"tandem " + Quote("x tandem runs"), "-- " + Verbatim(Quote("tandem", "cancel", "tandem", "actors")),
	} {
		for _, n := range []*naming{testNaming("td"), inNodeAndRegistrar} {
			if got := n.rewrite(text); got != text {
				t.Errorf("%q becomes %q", text, got)
			}
		}
	}
}

func TestNamed_removesTheMarksOfVerbatim(t *testing.T) {
	t.Parallel()
	const text = "tandem cancel, tandem actors"
	if got := Named(Verbatim(text)); got != text {
		t.Errorf("%q becomes %q", text, got)
	}
}

func TestAlignComments_putsThemIntoOneColumn(t *testing.T) {
	t.Parallel()
	const text, want = "Text  # stays\n  tandem runs  # a\n  curl x     # b\n  no comment at all", "Text  # stays\n  tandem runs   # a\n  curl x        # b\n  no comment at all"
	if got := alignComments(text); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
