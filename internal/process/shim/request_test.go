package shim

import (
	"reflect"
	"testing"
)

// Bytes are either refused, or are a request that Encode and parseRequest reproduce.
func FuzzParseRequest(f *testing.F) {
	want := Request{Job: everything, Env: []string{"A=1", "", "B=\xff"}, Linger: true}
	b, err := want.Encode()
	if got, failure := parseRequest(string(b[headerSize:])); err != nil || failure != nil || !reflect.DeepEqual(got, want) {
		f.Fatalf("%+v becomes %+v, %v, %v", want, got, err, failure)
	}
	f.Add(string(b[headerSize:]))
	f.Add("true\x00-1")
	f.Fuzz(func(t *testing.T, body string) {
		r, err := parseRequest(body)
		if err != nil || r.Path == "" {
			return
		}
		b, _ := r.Encode()
		if again, err := parseRequest(string(b[headerSize:])); err != nil || !reflect.DeepEqual(again, r) {
			t.Errorf("%+v becomes %+v, %v", r, again, err)
		}
	})
}
