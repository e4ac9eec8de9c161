package worker

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

func FuzzDecodePlain_agreesWithPackageJSON(f *testing.F) {
	for _, body := range []string{
		`{"frame":"message","id":7,"value":{"a":[1,"\"}"]}}`, `{"frame":"result","id":1,"value":null,"clean":true}`,
		`{"frame":"result","id":1,"bytes":0,"clean":false}`, `{"frame":"credit","id":1,"credit":131072}`,
	} {
		f.Add([]byte(body))
		if !decodePlain([]byte(body), &header{Frame: new(Frame)}) {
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
		if got, err := decode(body, new(Frame)); (err != nil) != (wantErr != nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("decode(%q) = %+v, %v; want %+v, %v", body, got.Frame, err, want.Frame, wantErr)
		}
	})
}

func TestAppendPlain_agreesWithPackageJSON(t *testing.T) {
	all := append(frames(), Frame{Kind: KindCall, Caller: "é"}, Frame{Kind: KindCall, Node: `"`}, Frame{Kind: KindCall, Mark: "\n"},
		Frame{Kind: KindCall, ID: 1 << 63}, Frame{Kind: KindCall, Arg: []byte("[1, 2]")}, Frame{Kind: KindResult, Value: []byte("[")})
	// The shortcut must not lose a field that is added later.
	for field := range reflect.TypeFor[Frame]().Fields() {
		f := Frame{Kind: KindCall}
		switch v := reflect.ValueOf(&f).Elem().FieldByIndex(field.Index); {
		case v.Kind() == reflect.String:
			v.SetString("<x>")
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		case v.Kind() == reflect.Map:
			v.Set(reflect.MakeMap(v.Type()))
			v.SetMapIndex(reflect.ValueOf("x"), reflect.Zero(v.Type().Elem()))
		case v.Kind() == reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
		case v.Kind() != reflect.Slice:
			v.Set(reflect.ValueOf(1).Convert(v.Type()))
		case v.Type().Elem().Kind() == reflect.Uint8:
			v.SetBytes([]byte("1"))
		default:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		all = append(all, f)
	}
	shortcuts := 0
	for _, f := range all {
		for _, h := range []header{{Frame: &f}, {Frame: &f, Size: new(0)}} {
			var want bytes.Buffer
			e := json.NewEncoder(&want)
			e.SetEscapeHTML(false)
			err := e.Encode(h)
			if got, ok := appendPlain(nil, h); ok {
				shortcuts++
				if err != nil || string(got)+"\n" != want.String() {
					t.Errorf("got %s; want %s, %v", got, &want, err)
				}
			}
		}
	}
	if shortcuts < len(all)/2 {
		t.Errorf("only %d of %d frames take the shortcut", shortcuts, 2*len(all))
	}
}
