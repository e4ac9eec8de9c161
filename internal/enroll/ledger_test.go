package enroll

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
)

var noon = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)

func TestLedger_E2_E3_refusesWhatIsNotValid(t *testing.T) {
	t.Parallel()
	l := Ledger{Tokens: []Token{
		{Hash: hashOf("join"), Kind: Join, Expires: noon.Add(time.Second)},
		{Hash: hashOf("server"), Kind: JoinServer},
		{Hash: hashOf("login"), Kind: Login},
		{Hash: hashOf("old"), Kind: Join, Expires: noon},
		{Hash: hashOf("revoked"), Kind: Join, IsRevoked: true},
	}}
	for text, want := range map[string][3]string{
		"join":         {"", CodeWrongKind, CodeWrongKind},
		"server":       {CodeWrongKind, "", CodeWrongKind},
		"login":        {CodeWrongKind, CodeWrongKind, ""},
		"old":          {CodeExpired, CodeExpired, CodeExpired},
		"revoked":      {CodeRevoked, CodeRevoked, CodeRevoked},
		"":             {CodeUnknown, CodeUnknown, CodeUnknown},
		hashOf("join"): {CodeUnknown, CodeUnknown, CodeUnknown},
	} {
		for i, kind := range []Kind{Join, JoinServer, Login} {
			if code, why := l.refusal(text, kind, noon); code != want[i] {
				t.Errorf("%q as a %s token: %q (%s), want %q", text, kind, code, why, want[i])
			}
		}
	}
}

func TestLedger_E4_serversAgreeInAnyOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		var copies [3]Ledger
		revoked := make(map[string]bool)
		made := 0
		for range 40 {
			l := &copies[r.IntN(3)]
			switch r.IntN(4) {
			case 0:
				made++
				l.Tokens = append(l.Tokens, Token{Hash: hashOf(fmt.Sprint(made)), Kind: Join})
			case 1:
				for _, token := range l.revoke(fmt.Sprint(r.IntN(made+1)), "ann") {
					revoked[token.Hash] = true
				}
			case 2:
				l.setServer(Server{Name: fmt.Sprint(r.IntN(3)), API: r.IntN(3)})
			default:
				*l = l.merge(&copies[r.IntN(3)], noon)
			}
		}
		var results []Ledger
		for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}, {1, 2, 0, 1}} {
			var all Ledger
			for _, i := range order {
				all = all.merge(&copies[i], noon)
			}
			results = append(results, all)
		}
		if !reflect.DeepEqual(results[0], results[1]) || !reflect.DeepEqual(results[0], results[2]) || len(results[0].Tokens) != made {
			t.Fatalf("seed %d: after %d tokens, the servers have %+v", seed, made, results)
		}
		if slices.ContainsFunc(results[0].Tokens, func(token Token) bool { return token.IsRevoked != revoked[token.Hash] }) {
			t.Fatalf("seed %d: %+v, want these revoked: %v", seed, results[0].Tokens, revoked)
		}
	}
}

func TestLedger_forgetsTokensLongAfterTheirExpiry(t *testing.T) {
	t.Parallel()
	l := Ledger{Tokens: []Token{{Hash: hashOf("a"), Expires: noon}, {Hash: hashOf("b"), IsRevoked: true}}}
	for after, want := range map[time.Duration]int{keepExpired - time.Second: 2, keepExpired: 1} {
		l.Tokens[1].Created = noon.Add(after)
		if got := l.merge(new(Ledger), noon.Add(after)); len(got.Tokens) != want {
			t.Errorf("%v after the expiry, the ledger has %+v", after, got.Tokens)
		}
	}
}

func TestLedger_keepsTokensWhileTheClockIsFarAhead(t *testing.T) {
	t.Parallel()
	l := Ledger{Tokens: []Token{{Hash: hashOf("a"), Created: noon, Expires: noon.Add(day)}}}
	if got := l.merge(new(Ledger), noon.Add(400*day)); len(got.Tokens) != 1 {
		t.Error("the token is gone")
	}
	l.Tokens = slices.Repeat(l.Tokens, maxTokens)
	if got := l.merge(new(Ledger), noon.Add(400*day)); len(got.Tokens) != 0 {
		t.Error("a full ledger keeps an expired token")
	}
}

func TestLedger_aServersNewAddressWins(t *testing.T) {
	t.Parallel()
	old := Ledger{Servers: []Server{{Name: "a", Host: "z.example"}}}
	moved := old.merge(new(Ledger), noon)
	moved.setServer(Server{Name: "a", Host: "b.example"})
	if got := old.merge(&moved, noon).Servers; len(got) != 1 || got[0].Host != "b.example" {
		t.Errorf("got %+v", got)
	}
}

func TestLedger_forgetsAServerUntilItIsBack(t *testing.T) {
	t.Parallel()
	old := Ledger{Servers: []Server{{Name: "a", Host: "a.example"}}}
	l := old.merge(new(Ledger), noon)
	if l.forget("b") || !l.forget("a") {
		t.Error("want only a known server forgotten")
	}
	if l = l.merge(&old, noon); len(l.Others("")) != 0 {
		t.Errorf("an old copy has brought it back: %+v", l)
	}
	l.setServer(old.Servers[0])
	if len(l.Others("")) != 1 {
		t.Errorf("it cannot come back: %+v", l)
	}
}

func TestParseAddress(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a.example": "a.example:8400", " A.example.:9 ": "a.example:9", "https://a.example/": "a.example:8400", "10.0.0.1": "10.0.0.1:8400",
		"fd00::1": "[fd00::1]:8400", "[fd00::1]": "[fd00::1]:8400", "https://[fd00::1]:9": "[fd00::1]:9",
		"": "", ":8400": "", "a:0": "", "a:70000": "", "a:x": "", "http://a": "", "nats://a:4222": "", "a/b?c": "", "a/../b": "", "a//b": "", "a/b c": "", "*.a": "", "0.0.0.0": "", "join~tdm_X.Y": "",
	} {
		if got, err := ParseAddress(text); got != want || (err == nil) != (want != "") {
			t.Errorf("ParseAddress(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
}
