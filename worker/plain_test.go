package worker

import (
	"encoding/json"
	"reflect"
	"testing"
)

func FuzzDecodePlain_agreesWithPackageJSON(f *testing.F) {
	for _, body := range []string{
		`{"frame":"message","id":7,"value":{"a":[1,"\"}"]}}`, `{"frame":"result","id":1,"value":null,"clean":true}`,
		`{"frame":"result","id":1,"bytes":0,"clean":false}`, `{"frame":"credit","id":1,"credit":131072}`,
	} {
		if f.Add([]byte(body)); !decodePlain([]byte(body), &header{Frame: new(Frame)}) {
			f.Errorf("%s does not take the shortcut", body)
		}
	}
	for _, body := range []string{
		``, `{}`, `{"id":-1}`, `{"id":1.0}`, `{"id":"1"}`, `{"id":18446744073709551616}`, `{"ID":1}`, `{"id":1,"id":2}`, `{"id":01}`,
		`{"id":1}x`, `{"id":1,}`, `{"id":1`, `{"id`, `{"value":}`, `{"value":1,"value":2}`, `{"bytes":null}`, `{"bytes":-0}`,
		`{"clean":1}`, `{"frame":1}`, `{"frame":"r\u0065sult"}`, `{"frame": "result"}`, `{"id":1,"frame":"error"}`,
	} {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		want := header{Frame: new(Frame)}
		wantErr := json.Unmarshal(body, &want)
		if got, err := decode(body); (err != nil) != (wantErr != nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("decode(%q) = %+v, %v; want %+v, %v", body, got.Frame, err, want.Frame, wantErr)
		}
	})
}
