package secret

import (
	"bytes"
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/textfile"
	"github.com/tandem-actors/tandem/internal/base/usertext"
)

const one, other = "9f3c1a7be2d04856c1b7a90e3f5d2c48", "Zq4+Lr0xT7mKc2VbN9sHd1Ye6WgA/u3J"

func TestParse_refusesWhatCanBeGuessed(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"hunter2", "correct horse battery staple", strings.Repeat("a", 64), strings.Repeat("tandem", 8), ",",
		"abcdefghijklmnopqrstuvwxyz012345", "my-very-long-Secret-for-production", "$(openssl-rand-hex-32-goes-here)",
		"abbaabababbbabaaabbbbaabaaaabbab", one + ",short",
	} {
		_, err := Parse(text)
		if !errors.Is(err, ErrWeak) || len(text) > 1 && strings.Contains(err.Error(), text) {
			t.Errorf("Parse(%q) fails with %v, want that it is weak, without its text", text, err)
		}
	}
}

func TestWeakness_acceptsRandomText(t *testing.T) {
	t.Parallel()
	random, data := rand.NewChaCha8([32]byte{}), make([]byte, 20)
	for range 5000 {
		_, _ = random.Read(data)
		for _, text := range []string{hex.EncodeToString(data[:16]), base32.StdEncoding.EncodeToString(data)[:26], base64.StdEncoding.EncodeToString(data)} {
			if why := weakness(text); why != "" {
				t.Fatalf("%s %s", text, why)
			}
		}
	}
}

func TestKey_dependsOnTheSecretAndThePurpose(t *testing.T) {
	t.Parallel()
	set, err := Parse(" " + one + ",\n" + other + "\r\n\"" + one + `"`)
	if err != nil || len(set) != 3 {
		t.Fatalf("got %d secrets and %v, want 3", len(set), err)
	}
	if joined, err := Parse(one + "'" + other); err != nil || len(joined) != 1 {
		t.Errorf("a quote within a secret gives %d secrets and %v", len(joined), err)
	}
	key := set[0].Key("a")
	if !bytes.Equal(key, set[2].Key("a")) || bytes.Equal(key, set[1].Key("a")) || bytes.Equal(key, set[0].Key("b")) {
		t.Error("keys must be equal exactly if their secrets and purposes are")
	}
	if shown := fmt.Sprintf("%v %+v %#v", set, set, set); strings.Contains(shown, one) || strings.Contains(shown, hex.EncodeToString(set[0].key())) {
		t.Errorf("fmt shows the secret: %s", shown)
	}
}

// The keys are those that release 0.7.0 has derived from each file.
func TestEarlier_hasTheKeysOfRelease070(t *testing.T) {
	t.Parallel()
	const clean = "db97086256a63f60704d461c97971962b383eb0da72f9c63772f0e966953fb79"
	for file, key := range map[string]string{
		"\uFEFF" + one + "\r\n":     "264af7bbfc6ce45432fea9481cfeabdaee72c272ee10b4f515b6b568c8944cfd",
		"\uFEFF\"" + one + "\"\r\n": "e5c05d135c60776749bb2a1164edcff29e9acc998844196f4703f7045858ad43",
		one + "\u200B\n":            "eaaa428cebb2032f8653a663a800afd006fde548a18fd285f4e059175ae72de1",
		string(textfile.EncodeLike([]byte("\xff\xfe"), "\uFEFF"+one)): "9c43e7d957747ed8f96c055a6e9375108739ac25c8242f2a5287d7bac3a7ade9",
		one + "\n": "264af7bbfc6ce45432fea9481cfeabdaee72c272ee10b4f515b6b568c8944cfd", // It has had a mark.
	} {
		set, err := Parse(file)
		if err != nil || len(set) != 1 || hex.EncodeToString(set[0].key()) != clean {
			t.Fatalf("%q is not its visible text: %v", file, err)
		}
		if !slices.ContainsFunc(set.Undecoded(), func(s Secret) bool { return hex.EncodeToString(s.key()) == key }) {
			t.Errorf("%q has lost its earlier key", file)
		}
	}
}

func FuzzParse_takesNoShortSecret(f *testing.F) {
	for _, text := range []string{"", ",", "hunter2", one, one + ", " + other} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		set, err := Parse(text)
		isIgnored := err == nil && len(set) == 0 && strings.TrimSpace(text) != ""
		if isIgnored || len(set) > min(maxSecrets, len(usertext.Decode([]byte(text)))/minLength) {
			t.Errorf("%q has %d secrets", text, len(set))
		}
	})
}
