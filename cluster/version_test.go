package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	encoded "github.com/tandem-actors/tandem/internal/codec/value"
)

// Nodes of one release and the next work together, whoever asks; two releases that have
// no version in common know at once why they cannot.
func TestVersions_sideBySide(t *testing.T) {
	const today = 3
	eachFabric(t, func(w *world) {
		releases := map[string][2]uint8{"first": {today - 1, today - 1}, "old": {today - 1, today}, "today": {today, today}, "next": {today, today + 1}, "far": {today + 1, today + 2}}
		nodes := make(map[string]*cluster.Node)
		for name, v := range releases {
			nodes[name] = w.with(cluster.Config{Name: name}.Speaking(v[0], v[1]))
			w.spawn(nodes[name], name, serveDouble(), stream.Serve(started))
		}
		for from, n := range nodes {
			for to := range nodes {
				if from == to {
					continue
				}
				p := w.find(n, to)
				common := releases[from][0] <= releases[to][1] && releases[to][0] <= releases[from][1]
				newest := min(releases[from][1], releases[to][1])
				if rich := n.SupportsV3(w.ctx(), p.ID().Node); common && rich != (newest >= 3) { // Nobody has called yet.
					w.Errorf("%s thinks that %s reads new values: %v", from, to, rich)
				}
				for range 2 {
					_, err := double.Call(w.ctx(), p, 1)
					_, open := stream.Open(w.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) error {
						c.Cancel(ctx, nil)
						return nil
					})
					err = errors.Join(err, open)
					if foreign, ok := errors.AsType[*fault.Incompatible](err); common && err != nil || !common && !ok {
						w.Errorf("%s calls %s: %v", from, to, err)
					} else if ok && foreign.Ours != ([2]int{int(releases[from][0]), int(releases[from][1])}) {
						w.Errorf("%s is told %v", from, foreign)
					}
				}
			}
		}
	})
}

// Nodes before version 4 cannot read tagged bytes, so they must get the longer base64 text.
func TestVersions_bytesThatStandForTextAreRawOnlyForNodesThatKnowIt(t *testing.T) {
	t.Parallel()
	const size = 3000
	get := cluster.Func[int, encoded.Data]("get").Serve(func(context.Context, int) (encoded.Data, error) {
		return encoded.Data{Bytes: make([]byte, size), AsBase64: true}, nil
	})
	eachFabric(t, func(w *world) {
		w.spawn(w.with(cluster.Config{Name: "pool"}), "actor", get)
		for version := uint8(2); version <= 4; version++ {
			p := w.find(w.with(cluster.Config{Name: fmt.Sprint("v", version)}.Speaking(2, version)), "actor")
			if text, err := cluster.Func[int, string]("get").Call(w.ctx(), p, 0); err != nil || text != strings.Repeat("A", size/3*4) {
				w.Errorf("version %d reads %.20q, %v", version, text, err)
			}
			sent, err := cluster.Func[int, encoded.Undecoded]("get").Call(w.ctx(), p, 0)
			if n := reflect.ValueOf(sent).FieldByName("payload").Len(); err != nil || n < size/3*4 != (version == 4) {
				w.Errorf("version %d gets %d bytes, %v", version, n, err)
			}
		}
	})
}
