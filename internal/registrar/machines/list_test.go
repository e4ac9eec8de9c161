package machines

import (
	"testing"

	"github.com/tandem-actors/tandem/discovery"
)

func TestList_derivesTheStateOfAMachineFromItsNodes(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	gpu, s := w.add("gpu").Hash, w.server()
	s.connect("gpu", gpu, serving(gpu, "one"))
	s.connect("gpu-2", gpu, serving(gpu, "two"))
	w.nodes[0].Draining = true
	s.wantList("gpu up own 9.0.0 one@1 two@1")
	w.nodes[1].State = discovery.StateSuspect
	s.wantList("gpu draining own 9.0.0 one@1")
	w.nodes[0].State = discovery.StateEvicted
	s.wantList("gpu absent own 9.0.0 one@1 two@1")
}
