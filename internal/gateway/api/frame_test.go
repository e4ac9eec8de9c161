package api

import (
	"errors"
	"net/http/httptest"
	"reflect"
	"testing"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestSend_writesWhatPackageJSONWould(t *testing.T) {
	frames := []Frame{{Type: "end", Seq: 7, Context: "01a2", Value: []byte("1"), Outcome: "ok", Result: []byte("null")}}
	for _, text := range []string{`0`, `{"a":["é\n"]}`, `"<a>&"`, "\"\u2028\"", "[1,\n2]", `[1`} {
		frames = append(frames, Frame{Type: "value", Value: []byte(text)}, Frame{Type: "end", Result: []byte(text)})
	}
	// The shortcut must not lose a field that is added later.
	for field := range reflect.TypeFor[Frame]().Fields() {
		f := Frame{Type: "value"}
		switch v := reflect.ValueOf(&f).Elem().FieldByIndex(field.Index); v.Kind() {
		case reflect.String:
			v.SetString("x")
		case reflect.Slice:
			v.SetBytes([]byte("1"))
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
		case reflect.Bool:
			v.SetBool(true)
		default:
			v.SetUint(1)
		}
		frames = append(frames, f)
	}
	frames = append(frames, Frame{Type: "end", Exit: &Exit{Status: 1}}, Frame{Type: "heartbeat", Node: `"é"`})
	for _, f := range frames {
		for _, lines := range []bool{true, f.Size != nil} { // Raw bytes come only with lines.
			got, want := httptest.NewRecorder(), httptest.NewRecorder()
			out := web.NewStream(got, lines)
			err, wantErr := errors.Join(f.Send(out, "3"), out.End()), web.NewStream(want, lines).Send(f.Type, "3", f)
			if got.Body.String() != want.Body.String() || (err == nil) != (wantErr == nil) {
				t.Errorf("got %q, %v; want %q, %v", got.Body, err, want.Body, wantErr)
			}
		}
	}
}
