package cluster_test

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	payload "github.com/tandem-actors/tandem/internal/codec/value"
)

func TestCall_bytesAreNoPackedArguments(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		const likePool = cluster.Func[payload.Undecoded, []byte]("echo")
		p := w.spawn(w.node("a"), "actor", likePool.Serve(func(_ context.Context, arg payload.Undecoded) ([]byte, error) {
			if arg.IsPacked() {
				w.Error("the bytes pass for the arguments of a Python function")
			}
			return arg.Bytes()
		}))
		got, err := cluster.Func[[]byte, []byte]("echo").Call(w.ctx(), p, []byte(tagged.Magic))
		if err != nil || string(got) != tagged.Magic {
			w.Errorf("got %q, %v", got, err)
		}
	})
}
