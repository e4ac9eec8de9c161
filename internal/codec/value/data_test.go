package value

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestData_bytesArriveAsBytesOrAsBase64(t *testing.T) {
	for _, data := range [][]byte{{}, {0}, []byte(`"text"`), []byte(mark), []byte(mark + tagEmbedded + "x")} {
		payload := Data{Bytes: data}.Encode()
		u := Defer(payload)
		if got, err := u.Bytes(); !u.IsBytes() || got == nil || !bytes.Equal(got, data) {
			t.Errorf("%q arrives as %q, %v; IsBytes = %v", data, got, err, u.IsBytes())
		}
		want, _ := json.Marshal(data)
		if got, err := u.JSON(); !bytes.Equal(got, want) {
			t.Errorf("%q arrives as the JSON %s, %v", data, got, err)
		}
	}
}

func TestUndecoded_otherValuesAreNotBytes(t *testing.T) {
	text := Data{JSON: JSON(`"aGk="`)}.Encode()
	number, _ := Encode(7)
	for want, u := range map[string]Undecoded{`"aGk="`: Defer(text), "7": Defer(number)} {
		isBytes := u.IsBytes()
		if got, err := u.JSON(); isBytes || string(got) != want {
			t.Errorf("JSON = %s, %v; IsBytes = %v; want %s", got, err, isBytes, want)
		}
	}
}

// The fast paths for long strings accept only what package json accepts, with the same result.
func FuzzPlainString(f *testing.F) {
	for _, seed := range []string{
		`""`, `"`, `"aGk="`, `"aGl="`, `"aGk"`, "\"aG\n\n\n\nk=\"", `"a\/aa"`, `"a","b"`, `1234`, `"grüße, world"`,
		"\"0123456\x1f01234567\"", "\"01234567\x00\"", "\"01234567\xff\"",
	} {
		f.Add([]byte(seed))
	}
	long := strings.Repeat("abcd", pieceSize/3-1)
	for _, end := range []string{"abcdabcd", "abcd!!!!", "aGk=aGk=", "abcdaGk="} {
		f.Add([]byte(`"` + long + end + `"`))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		_, isQuoted := unquote(text)
		want := isQuoted && json.Valid(text) && utf8.Valid(text) && !bytes.Contains(text, []byte(`\`))
		if got := isPlainString(text); got != want {
			t.Errorf("isPlainString(%q) = %v", text, got)
		}
		data, ok := JSON(text).FromBase64()
		if ok && !bytes.Equal(Base64(data), text) {
			t.Errorf("FromBase64(%q) = %q", text, data)
		}
		if data, ok := Base64(text).FromBase64(); !ok || !bytes.Equal(data, text) {
			t.Errorf("%q comes back as %q, %v", text, data, ok)
		}
	})
}

func TestData_bytesAsBase64AreTheSameForEveryReader(t *testing.T) {
	for _, data := range [][]byte{{}, []byte("hi"), []byte(mark), []byte(taggedPrefix), bytes.Repeat([]byte{0xff}, 100_000)} {
		payload := Data{Bytes: append(make([]byte, 0, 64), data...), AsBase64: true}.Encode()
		if !bytes.HasPrefix(payload, []byte(taggedPrefix)) {
			t.Fatalf("payload %.20q", payload)
		}
		var text string
		var anything any
		err := errors.Join(Decode(payload, &text, false), Decode(payload, &anything, false))
		if err != nil || text != base64.StdEncoding.EncodeToString(data) || anything != text {
			t.Errorf("%.20q is read as %.20q and %.20q, %v", data, text, anything, err)
		}
		if got, err := DecodeJSON(payload); err != nil || !bytes.Equal(got, Base64(data)) {
			t.Errorf("the JSON of %.20q is %.20q, %v", data, got, err)
		}
		raw, err := DecodeRaw(payload)
		if sent, ok := Defer(payload).SentBytes(); err != nil || !ok || !bytes.Equal(raw, data) || !bytes.Equal(sent, data) {
			t.Errorf("the bytes of %.20q are %.20q and %.20q, %v", data, raw, sent, err)
		}
		if _, err := DecodeRaw(payload[:len(payload)-1]); err == nil {
			t.Errorf("a payload that was cut short is read")
		}
	}
}
