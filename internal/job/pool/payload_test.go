//go:build unix

package pool

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/worker"
)

// binaryProgram has a handler that asks for bytes, and one that was written for base64.
const binaryProgram = `
import base64, worker

def raw(job, data: bytes):
    return data[::-1]

def text(job, data):
    return base64.b64encode(base64.b64decode(data)[::-1]).decode()

@worker.stream
def each(job, first: bytes):
    for data in job:
        job.send(first + data)
    return first

worker.serve(raw, text, each)
`

func binaryPool(t *testing.T, maxMessage int) *fixture {
	t.Helper()
	cfg := python(t)
	if err := os.WriteFile(filepath.Join(cfg.Dir, "binary.py"), []byte(binaryProgram), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg.Command = []string{cfg.Command[0], "-S", "binary.py"}
	cfg.MaxMessage = maxMessage
	return open(t, cfg)
}

// mirrored returns n random bytes, and the same bytes in reverse.
func mirrored(n int) (data, reversed []byte) {
	data, reversed = make([]byte, n), make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for i, b := range data {
		reversed[n-1-i] = b
	}
	return data, reversed
}

func TestPool_bytesReachMaxMessage(t *testing.T) {
	t.Parallel()
	maxMessage := worker.MaxFrame + 1
	if testing.Short() {
		maxMessage = 1 << 20
	}
	s := binaryPool(t, maxMessage)
	for _, size := range []int{0, 1000, maxMessage} {
		data, want := mirrored(size)
		for _, name := range []string{"raw", "text"} {
			if got, err := cluster.Func[[]byte, []byte](name).Call(s.ctx(), s.to, data); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s of %d bytes returns %d bytes, %v", name, size, len(got), err)
			}
		}
	}
	_, err := cluster.Func[[]byte, []byte]("raw").Call(s.ctx(), s.to, make([]byte, maxMessage+1))
	if !errors.As(err, new(*cluster.TooLarge)) {
		t.Errorf("one byte too many: %v", err)
	}
	if got, err := cluster.Func[[]byte, []byte]("raw").Call(s.ctx(), s.to, []byte("ab")); string(got) != "ba" {
		t.Errorf("the next job returns %q, %v", got, err)
	}
}

func TestPool_otherCallersGetBase64(t *testing.T) {
	t.Parallel()
	const maxMessage = 64 << 10
	s := binaryPool(t, maxMessage)
	if got, err := cluster.Func[[]byte, any]("raw").Call(s.ctx(), s.to, []byte("ih")); got != "aGk=" {
		t.Errorf("in an interface: %#v, %v", got, err)
	}
	if got, err := cluster.Func[string, string]("raw").Call(s.ctx(), s.to, "aWg="); got != "aGk=" {
		t.Errorf("as text: %q, %v", got, err)
	}
	data, want := mirrored(maxMessage)
	for _, name := range []string{"raw", "text"} {
		got, err := cluster.Func[[]byte, value.JSON](name).Call(s.ctx(), s.to, data)
		if string(got) != `"`+base64.StdEncoding.EncodeToString(want)+`"` {
			t.Errorf("%s as JSON: %.40s, %v", name, got, err)
		}
	}
}

func TestPool_longTextIsNotTakenForBytes(t *testing.T) {
	t.Parallel()
	const maxMessage = 64 << 10
	s := binaryPool(t, maxMessage)
	data, reversed := mirrored(maxMessage)
	got, err := cluster.Func[[]byte, string]("text").Call(s.ctx(), s.to, data)
	if got != base64.StdEncoding.EncodeToString(reversed) {
		t.Errorf("got %.40q, %v", got, err)
	}
}

func TestPool_streamsBytes(t *testing.T) {
	t.Parallel()
	const maxMessage = 1 << 20
	s := binaryPool(t, maxMessage)
	large, _ := mirrored(maxMessage - 1)
	each := cluster.Task[[]byte, any, []byte, []byte, []byte]("each")
	ret, err := each.Open(s.ctx(), s.to, []byte{0xff}, func(ctx context.Context, c *cluster.Parent[[]byte, []byte, []byte], _ any) error {
		for _, data := range [][]byte{nil, large, {0}, large} {
			if err := c.Send(ctx, data); err != nil {
				return err
			}
			for got, err := range c.All(ctx) {
				if err != nil || !bytes.Equal(got, append([]byte{0xff}, data...)) {
					t.Errorf("%d bytes come back as %d, %v", len(data), len(got), err)
				}
				break
			}
		}
		return nil
	})
	if err != nil || !bytes.Equal(ret, []byte{0xff}) {
		t.Errorf("Open = %x, %v", ret, err)
	}
}

func TestPool_workerWithoutBinaryGetsBase64(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1, Ladder: quick}.as("odd"))
	if got, err := cluster.Func[[]byte, string]("chatty").Call(s.ctx(), s.to, []byte("hi")); got != "aGk=" {
		t.Errorf("the worker gets %q, %v", got, err)
	}
	_, err := cluster.Func[[]byte, string]("chatty").Call(s.ctx(), s.to, make([]byte, worker.MaxFrame/4*3))
	if !errors.As(err, new(*cluster.TooLarge)) || !strings.Contains(err.Error(), "tandem worker helper") {
		t.Errorf("too much for a frame: %v", err)
	}
}
