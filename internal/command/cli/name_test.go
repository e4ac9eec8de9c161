package cli

import "testing"

func testNaming(program string) *naming {
	return newNaming(program, Commands{"exec": nil, "runs": nil, "cancel": nil}, Commands{"list": nil, "declare-dead": nil}, nil)
}

func TestNamed_renamesCommands(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"node runs": "td runs",
		"see: node runs; or: registrar list -o wide":         "see: td runs; or: td registrar list -o wide",
		`"node exec" and "registrar declare-dead"`:           `"td exec" and "td registrar declare-dead"`,
		"the codes of \"node\nhelp exit-codes\"":             "the codes of \"td\nhelp exit-codes\"",
		"  node cancel $(node exec -d x) # one\n  node runs": "  td cancel $(td exec -d x) # one\n  td runs",
		"# until there is one\n  registrar list":             "# until there is one\n  td registrar list",
		`printf 'b\na' | node exec sort --json '"x"'`:        `printf 'b\na' | td exec sort --json '"x"'`,
		"the cluster's keys: node exec, the nodes' keys":     "the cluster's keys: td exec, the nodes' keys",
		"usage: td registrar list":                           "usage: td registrar list",
	} {
		if got := testNaming("td").rewrite(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestNamed_replacesEarlierSpellings(t *testing.T) {
	t.Parallel()
	n := testNaming("td")
	n.spellings = []Spelling{{Old: "run", New: "start"}, {Old: "registrar list", New: "actors"}, {"registrar declare-dead", "evict --dead", "--node"}}
	for text, want := range map[string]string{
		"node runs; registrar list -o wide":             "td runs; td actors -o wide",
		"\"registrar\nlist\"":                           `"td actors"`,
		"registrar declare-dead --node a --reason gone": "td evict --dead a --reason gone",
		"see registrar declare-dead.":                   "see td evict --dead.",
	} {
		if got := n.rewrite(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestNamed_leavesProseAndTheTextOfUsers(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"the node runs", "The node runs", "what each\nnode runs", "(its node runs)", "a registrar list", "node app.js", "node list",
		"--node runs", "bin/node runs", "nodes runs", "node runs-out", "node", "node-1 runs", "node  runs",
		"try " + Quote("node cancel"), Quote("x node cancel"), Quote("it's node cancel"), Quote("x  node cancel"), "--by=" + Quote("x node runs"),
		"-- " + Verbatim(Quote("node", "cancel", "registrar", "list")),
	} {
		if got := testNaming("td").rewrite(text); got != text {
			t.Errorf("%q becomes %q", text, got)
		}
	}
}

func TestNamed_removesTheMarksOfVerbatim(t *testing.T) {
	t.Parallel()
	const text = "node cancel, registrar list"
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
