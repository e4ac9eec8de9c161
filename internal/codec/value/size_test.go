package value

import (
	"bytes"
	"strings"
	"testing"
)

func TestTakeJSON_isParseJSON(t *testing.T) {
	long := strings.Repeat(" \r\n\t", maxSmall)
	for _, text := range []string{`{ "a b" : [ 1 , "\\" , "\" \\\" " ] }`, `" "`, `[1 2]`, "\"\xff\"", ``} {
		want, wantErr := ParseJSON([]byte(text + long))
		if got, err := TakeJSON([]byte(text + long)); !bytes.Equal(got, want) || (err == nil) != (wantErr == nil) {
			t.Errorf("%s: %s, %v; want %s, %v", text, got, err, want, wantErr)
		}
	}
}

func TestCBOR_SizeAsJSON(t *testing.T) {
	for _, c := range []CBOR{CBOR("\x82\xf4\x61\x01"), CBOR("\x43abc"), CBOR("\xa1\x01\x80")} {
		if text, err := toJSON(c); err != nil || c.SizeAsJSON() != len(text) {
			t.Errorf("%s has %d bytes: %v", text, c.SizeAsJSON(), err)
		}
	}
}

func TestEncodeJSON_longText(t *testing.T) {
	text := strings.Repeat("a\"<\x01ü\u2028😀", maxSmall)
	payload, err := EncodeJSON(text)
	if err != nil {
		t.Fatal(err)
	}
	want, _ := stdJSON(text)
	if got, err := DecodeJSON(payload); !bytes.Equal(got, want) {
		t.Errorf("%.80s, %v; want %.80s", got, err, want)
	}
}
