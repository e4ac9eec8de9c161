package enroll

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// logs checks the next lines of l, each as "made by" or "revoked by" and the author.
func logs(t *testing.T, l *tokenLog, want ...string) {
	t.Helper()
	var log testkit.Log
	l.log = log.Logger()
	must(0, l.logChanges())
	var got []string
	for _, m := range regexp.MustCompile(`token (\w+)" id=\w{8} kind=\w+ by="?(.*?)"? name`).FindAllStringSubmatch(log.String(), -1) {
		got = append(got, m[1]+" by "+m[2])
	}
	if !slices.Equal(got, want) || strings.Contains(log.String(), "~") {
		t.Errorf("want %q and no secret, got:\n%s", want, &log)
	}
}

func TestTokenLog_namesTheAuthorOnceAcrossRestarts(t *testing.T) {
	t.Parallel()
	s := must(Create(t.TempDir(), nil))
	restarted := func() *tokenLog { return &tokenLog{dir: s.dir, state: s} }
	first := must(readFile(s.dir, keys.Tokens, asText))
	s.Mint(Token{Kind: Join})
	logs(t, restarted())

	text, _, _ := s.Mint(Token{Kind: Join, MadeBy: "ann"})
	must(s.Revoke(text, "bob"))
	must(s.Revoke(text, "carl"))
	logs(t, restarted(), "made by ann", "revoked by bob")
	logs(t, restarted())

	s.Mint(Token{Kind: Login, Owner: "dora", Scopes: []keys.Scope{keys.Call}, MadeBy: "ann"})
	logs(t, restarted(), "made by ann")
	must(0, writeFile(s.dir, keys.Tokens, []byte(first)))
	logs(t, restarted(), "revoked by "+byEdit)

	must(0, s.replaceSeededTokens("admin eve~0123456789abcdef\n"))
	logs(t, restarted(), "made by "+bySeed)
	must(0, s.replaceSeededTokens("# none\n"))
	logs(t, restarted(), "revoked by "+bySeed)
	logs(t, restarted())
}

func TestTokenLog_followsTheFileOfAPlainRegistrar(t *testing.T) {
	t.Parallel()
	l := &tokenLog{dir: t.TempDir()}
	write := func(more string) { must(0, writeFile(l.dir, keys.Tokens, []byte("admin a~0123456789abcdef\n"+more))) }
	label, line := "# b~ is sha256:"+hashOf("b")[:8]+"\n", "call sha256:"+hashOf("b")+"\n"
	write("")
	logs(t, l)
	for _, rest := range []string{line, label, ""} {
		write(label + line)
		logs(t, l, "made by "+byEdit)
		write(rest)
		logs(t, l, "revoked by "+byEdit)
		logs(t, l)
	}
}

func TestLedger_keepsTheAuthorsThatAnEarlierReleaseDrops(t *testing.T) {
	t.Parallel()
	ours := &Ledger{Tokens: []Token{{Hash: hashOf("a"), IsRevoked: true, MadeBy: "ann", RevokedBy: "bob"}}}
	theirs := &Ledger{Tokens: []Token{{Hash: hashOf("a"), IsRevoked: true}}}
	for _, l := range []Ledger{ours.merge(theirs, time.Now()), theirs.merge(ours, time.Now())} {
		if got := l.Tokens[0]; got.MadeBy != "ann" || got.RevokedBy != "bob" {
			t.Errorf("got %+v", got)
		}
	}
}

func TestEnroll_logsWhoHasLetAMachineIn(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	text, token, _ := f.State.Mint(Token{Kind: Join, MadeBy: "ann"})
	g := must(f.client.Enroll(t.Context(), Join, text))
	log := f.log.String()
	if !strings.Contains(log, `by="token `+token.ID()+` of ann"`) || strings.Contains(log, text) || strings.Contains(log, strings.TrimSpace(g.NodeKey)) {
		t.Errorf("the log is:\n%s", log)
	}
}
