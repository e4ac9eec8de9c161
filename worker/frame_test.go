package worker

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

func frames() []Frame {
	return []Frame{
		{Kind: KindHello, Version: 1, Endpoints: []Declared{{"resize", false}, {"count", true}}},
		{Kind: KindCall, ID: 7, Endpoint: "resize", Arg: json.RawMessage(`{"n":12345678901234567890}`), Traceparent: "00-a-b-01", DeadlineMS: 5},
		{Kind: KindMessage, ID: 7, Value: json.RawMessage(`"<b>"`)},
		{Kind: KindMessage, ID: 7, End: true},
		{Kind: KindResult, ID: 7, Value: json.RawMessage(`null`)},
		{Kind: KindError, ID: 7, Type: "ValueError", Message: "no", Trace: "line 1\nline 2"},
		{Kind: KindCancel, ID: 7, Canceller: "ann@n1", Reason: "too expensive"},
		{Kind: KindCanceled, ID: 7},
		{Kind: KindPing},
		{Kind: KindCredit, ID: 7, Credit: 1 << 17},
		{Kind: KindCanceled, ID: 7, Clean: true, Others: []int{12, 13}},
	}
}

func TestConn_carriesFrames(t *testing.T) {
	var wire bytes.Buffer
	w := NewConn(nil, &wire)
	for _, f := range frames() {
		if err := w.Write(&f); err != nil {
			t.Fatal(err)
		}
	}
	r := NewConn(iotest.OneByteReader(&wire), nil)
	for _, want := range frames() {
		got, err := r.Read()
		if err != nil || !reflect.DeepEqual(*got, want) {
			t.Errorf("Read() = %+v, %v, want %+v", got, err, want)
		}
	}
	if f, err := r.Read(); !errors.Is(err, io.EOF) {
		t.Errorf("Read() at the end = %+v, %v, want EOF", f, err)
	}
}

func TestConn_carriesBytesAndAgreesOnSizes(t *testing.T) {
	var wire bytes.Buffer
	c := NewConn(&wire, &wire)
	c.SetMaxBytes(2 * MaxFrame)
	for _, want := range []Frame{
		{Kind: KindCall, ID: 1, Bytes: []byte{}},
		{Kind: KindMessage, ID: 1, Bytes: []byte("\x00\xff{")},
		{Kind: KindResult, ID: 1, Bytes: bytes.Repeat([]byte{7}, MaxFrame+1)},
		{Kind: KindResult, ID: 1, Value: json.RawMessage(`"` + strings.Repeat("x", MaxFrame) + `"`)},
	} {
		wrote, err := c.WriteSized(&want)
		if err != nil || wrote != wire.Len()-4 {
			t.Fatalf("WriteSized() = %d, %v, want %d", wrote, err, wire.Len()-4)
		}
		if got, read, err := c.ReadSized(); err != nil || read != wrote || !reflect.DeepEqual(*got, want) {
			t.Errorf("ReadSized() of a %s = %d, %v, want the same frame and %d", want.Kind, read, err, wrote)
		}
	}
	c.SetMaxBytes(2)
	if err := c.Write(&Frame{Kind: KindResult, Bytes: []byte("abc")}); err == nil || wire.Len() != 0 {
		t.Errorf("Write of too many bytes = %v, and %d are on the wire; want an error and none", err, wire.Len())
	}
	for _, in := range []string{"\x00\x00\x00\x0b{\"bytes\":3}abc", "\x00\x00\x00\x0c{\"bytes\":-1}", "\x00\x00\x00\x0b{\"bytes\":2}a"} {
		c := NewConn(strings.NewReader(in), nil)
		c.SetMaxBytes(2)
		_, err := c.Read()
		if _, ok := errors.AsType[*BadFrame](err); !ok {
			t.Errorf("Read() of %q = %v, want a BadFrame", in, err)
		}
	}
}

func TestConn_refusesWhatIsNoFrame(t *testing.T) {
	for name, in := range map[string]string{
		"ends within its length":  "\x00\x00",
		"ends within its 5 bytes": "\x00\x00\x00\x05{",
		"something else":          "Loading model ...",
		"invalid character":       "\x00\x00\x00\x05hello",
		"cannot unmarshal":        "\x00\x00\x00\x02[]",
	} {
		_, err := NewConn(strings.NewReader(in), nil).Read()
		bad, ok := errors.AsType[*BadFrame](err)
		if !ok || !strings.Contains(bad.Error(), name) {
			t.Errorf("Read() of %q = %v, want a BadFrame that says %q", in, err, name)
		}
	}
}

func TestConn_longFrames(t *testing.T) {
	fits := Frame{Kind: KindResult, Value: json.RawMessage(`"` + strings.Repeat("x", 9<<20) + `"`)}
	var wire bytes.Buffer
	c := NewConn(&wire, &wire)
	if err := c.Write(&fits); err != nil {
		t.Fatal(err)
	}
	if got, err := c.Read(); err != nil || !reflect.DeepEqual(*got, fits) {
		t.Errorf("Read() of 9 MiB = %v", err)
	}
	long := Frame{Kind: KindResult, Value: json.RawMessage(`"` + strings.Repeat("x", MaxFrame) + `"`)}
	if err := c.Write(&long); err == nil || wire.Len() != 0 {
		t.Errorf("Write of too much = %v, and %d bytes are on the wire; want an error and none", err, wire.Len())
	}
	if err := c.Write(&Frame{Kind: KindPing}); err != nil {
		t.Errorf("Write after a refused one = %v, want nil", err)
	}
}

// Long strings take a shortcut around package json, which must not change any outcome.
func TestDecode_agreesWithPackageJSON(t *testing.T) {
	long := strings.Repeat("x", large+3)
	for _, body := range []string{
		`{"frame":"result","value":"@"}`, `{"frame": "call", "arg": "@", "id": 3}`, `{"value":"@\"@"}`, `{"value":"@\n"}`,
		`{"x":{"value":"@"},"value":""}`, `{"value":{"arg":"@"}}`, `{"value":"@","value":1}`, `{"value":"@","VALUE":null}`,
		`{"a\"value":"@"}`, `{"value":"@`, `{"value":"@"`, "{\"value\":\"\n@\"}", "{\"value\":\"@\x1f\"}", `{"value":"é@"}`,
	} {
		data := []byte(strings.ReplaceAll(body, "@", long))
		var want Frame
		wantErr := json.Unmarshal(data, &want)
		got, err := decode(data, new(Frame))
		if (err != nil) != (wantErr != nil) || err == nil && !reflect.DeepEqual(*got.Frame, want) {
			t.Errorf("decode(%s) differs: %v, want %v", body, err, wantErr)
		}
	}
	if err := NewConn(nil, io.Discard).Write(&Frame{Value: []byte(`"` + long + `""`)}); err == nil {
		t.Error("Write of a long value that is not JSON = nil, want an error")
	}
}

// A frame that followed half a frame would be read as its other half.
func TestConn_aCutFrameIsTheLast(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	c := NewConn(nil, w)
	_ = w.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
	long := Frame{Kind: KindMessage, Value: json.RawMessage(`"` + strings.Repeat("x", 1<<20) + `"`)}
	if err := c.Write(&long); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("Write to a full pipe = %v, want a deadline", err)
	}
	_ = w.SetWriteDeadline(time.Time{})
	if err := c.Write(&Frame{Kind: KindPing}); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Write after a cut frame = %v, want its error", err)
	}
}

func FuzzConn_Read(f *testing.F) {
	for _, frame := range frames() {
		var b bytes.Buffer
		if err := NewConn(nil, &b).Write(&frame); err != nil {
			f.Fatal(err)
		}
		f.Add(b.Bytes())
	}
	f.Add([]byte("\xff\xff\xff\xff"))
	f.Add([]byte("\x00\xff\xff\xff{"))
	f.Fuzz(func(t *testing.T, data []byte) {
		c := NewConn(bytes.NewReader(data), nil)
		for {
			got, err := c.Read()
			if err != nil {
				return
			}
			var b bytes.Buffer
			if err := NewConn(nil, &b).Write(got); err != nil {
				t.Fatalf("%+v was read but cannot be written: %v", got, err)
			}
			if _, err := NewConn(&b, nil).Read(); err != nil {
				t.Fatalf("%+v does not survive: %v", got, err)
			}
		}
	})
}
