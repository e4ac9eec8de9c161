package gateway

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestRun_acceptChoosesBetweenBytesAndJSON(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	type png []byte
	returns := func(name string, f func([]byte) any) cluster.Endpoint {
		return cluster.Func[[]byte, any](name).Serve(func(_ context.Context, b []byte) (any, error) { return f(b), nil })
	}
	_, err := w.far.Spawn(t.Context(), "media",
		cluster.Func[[]byte, []byte]("echo").Serve(func(_ context.Context, b []byte) ([]byte, error) { return b, nil }),
		cluster.Func[[]byte, []int]("size").Serve(func(_ context.Context, b []byte) ([]int, error) { return []int{-len(b)}, nil }),
		returns("text", func(b []byte) any { return string(b) }),
		returns("numbers", func(b []byte) any { return []int{len(b)} }),
		returns("boxed", func(b []byte) any { return b }),
		returns("named", func(b []byte) any { return png(b) }),
		returns("clip", func(b []byte) any { return []any{time.Duration(len(b)) * time.Second, uuid.UUID{}} }),
		cluster.Func[[]byte, cluster.None]("none").Serve(func(context.Context, []byte) (cluster.None, error) { return cluster.None{}, nil }),
		// It returns its argument as JSON text, as a pool does.
		cluster.Func[[]byte, value.JSON]("json").Serve(func(_ context.Context, b []byte) (value.JSON, error) { return b, nil }),
		cluster.Func[value.JSON, value.JSON]("same").Serve(func(_ context.Context, j value.JSON) (value.JSON, error) { return j, nil }))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ endpoint, sent, body, accept, kind, want string }{
		{"echo", web.Bytes, "", "*/*", web.Bytes, ""},
		{"echo", web.Bytes, "hi", "application/json, text/plain, */*", web.Bytes, "hi"},
		{"echo", web.Bytes, "hi", web.JSON, web.JSON, `"aGk="`},
		{"echo", web.JSON, `"aGk="`, web.Bytes, web.Bytes, "hi"},
		{"echo", web.JSON, `"aGk="`, "*/*", web.JSON, `"aGk="`},
		{"echo", web.JSON, `"aGk="`, "application/json;q=0.5, application/*", web.Bytes, "hi"},
		{"size", web.Bytes, "hi", "*/*", web.JSON, "[-2]"},
		{"json", web.Bytes, `{"label":"cat"}`, "*/*", web.JSON, `{"label":"cat"}`},
		{"json", web.Bytes, `"aGk="`, "*/*", web.JSON, `"aGk="`},
		{"json", web.Bytes, `"bird"`, web.Bytes, web.JSON, `"bird"`},
		{"json", web.Bytes, `""`, "*/*", web.JSON, `""`},
		{"text", web.Bytes, "bird", "*/*", web.JSON, `"bird"`},
		{"numbers", web.Bytes, "hi", "*/*", web.JSON, "[2]"},
		{"boxed", web.Bytes, "hi", "*/*", web.Bytes, "hi"},
		{"named", web.Bytes, "hi", "*/*", web.Bytes, "hi"},
		{"boxed", web.JSON, `"aGk="`, web.Bytes, web.Bytes, "hi"},
		{"named", web.JSON, `"aGk="`, web.Bytes, web.Bytes, "hi"},
		{"named", web.JSON, `"aGk="`, "*/*", web.JSON, `"aGk="`},
		{"none", web.Bytes, "hi", "*/*", web.Bytes, ""},
		{"clip", web.Bytes, "hi", "*/*", web.JSON, `["PT2S","00000000-0000-0000-0000-000000000000"]`},
		{"json", web.Bytes, "null", "*/*", web.Bytes, ""},
		{"json", web.Bytes, `"cats"`, web.JSON, web.JSON, `"cats"`}, // This text is also base64.
		{"json", web.Bytes, `"cats"`, "application/json, */*;q=0.5", web.JSON, `"cats"`},
		{"same", web.JSON, `"aGk="`, web.Bytes, web.JSON, `"aGk="`},
		{"same", web.JSON, "[1]", web.Bytes, web.JSON, "[1]"},
	} {
		resp, body := w.do("POST", "/v1/actors/media/"+c.endpoint, c.body, "Content-Type: "+c.sent, "Accept: "+c.accept)
		if kind := resp.Header.Get("Content-Type"); resp.StatusCode != 200 || kind != c.kind || body != c.want {
			t.Errorf("%+v: %s, %s, %q", c, resp.Status, kind, body)
		}
	}
}

func TestRun_streamTakesBytesIfTheClientAcceptsIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	const length = cluster.Task[[]byte, cluster.None, cluster.None, int, cluster.None]("length")
	_, err := w.far.Spawn(t.Context(), "media", length.Serve(
		func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, int], b []byte) (cluster.None, error) {
			if err := c.Started(ctx, cluster.None{}); err != nil {
				return cluster.None{}, err
			}
			return cluster.None{}, c.Send(ctx, len(b))
		}))
	if err != nil {
		t.Fatal(err)
	}
	const path, bytes = "/v1/actors/media/length", "Content-Type: " + web.Bytes
	_, body := w.do("POST", path, "\xff\x00a", bytes, "Accept: "+web.Lines)
	if !strings.Contains(body, `"value":3`) || !strings.Contains(body, `"outcome":"ok"`) {
		t.Errorf("the stream is %s", body)
	}
	if p := w.problem(w.do("POST", path, "a", bytes)); p.Status != 415 || !strings.Contains(p.Hint, web.Lines) {
		t.Errorf("without Accept: %+v", p)
	}
	if p := w.problem(w.do("POST", path, `"YQ=="`, "Accept: "+web.Bytes)); p.Status != 406 {
		t.Errorf("for a client that accepts only bytes: %+v", p)
	}
}

func TestRun_eachValueOfATaskKeepsItsTypeAfterAnUpload(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	type png []byte
	const parts = cluster.Task[[]byte, png, cluster.None, any, any]("parts")
	_, err := w.far.Spawn(t.Context(), "media", parts.Serve(
		func(ctx context.Context, c *cluster.Child[png, cluster.None, any], b []byte) (any, error) {
			return b, errors.Join(c.Started(ctx, png("one")), c.Send(ctx, []byte("two")), c.Send(ctx, "bird"), c.Send(ctx, time.Second))
		}))
	if err != nil {
		t.Fatal(err)
	}
	_, body := w.do("POST", "/v1/actors/media/parts", "three", "Content-Type: "+web.Bytes, "Accept: "+web.Frames)
	for _, want := range []string{"\none", "\ntwo", `"value":"bird"`, `"value":"PT1S"`, "\nthree"} {
		if !strings.Contains(body, want) {
			t.Errorf("%q is missing in %s", want, body)
		}
	}
}
