package integration_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// A proxy answers for the pools, so that the page gets all troubles of the queue at once, and an hour with a gap.
func TestPage_showsQueuedRunsOrThatTheyAreUnknown(t *testing.T) {
	t.Parallel()
	model := httpapi.NamedPool{
		Name: "<b>model", Waiting: 1992, Running: 8, WaitSeconds: new(9000.0),
		Queue: &queue.Queue{Waiting: 1992, Ready: 1980, Held: 2, Actors: 3, Failing: []string{"<i>gpu-2"}},
	}
	for i := range 360 {
		if i < 100 || i > 130 {
			at := time.Now().Add(time.Duration(i-360) * 10 * time.Second)
			model.History = append(model.History, httpapi.PoolSample{
				Time: at, Waiting: i * i / 65, WaitSeconds: new(25 * float64(i)), JobCounts: httpapi.JobCounts{Uncounted: true},
			})
		}
	}
	var isGone atomic.Bool
	p := open(t, withAnswer(t, "/v1/pools", func(*http.Request) any {
		if isGone.Load() {
			return httpapi.Pools{Pools: []httpapi.NamedPool{}, QueueError: "no registrar serves the queue"}
		}
		return httpapi.Pools{QueueHold: "<b>gpu has seen more", QueueBytes: 95, QueueMaxBytes: 100, Pools: []httpapi.NamedPool{model, {Name: "transcode", Waiting: 1, Queue: &queue.Queue{Waiting: 1}}}}
	})+"/pools")
	p.Shows("#pools tr", "<b>model", "2 on hold, failing on <i>gpu-2", "8 running", "1,992 waiting", "2 h 30 min")
	p.Shows("#pools tr", "transcode no pool")
	p.Shows(".warning", "95 % full")
	p.Shows(".warning", "Queued runs end with the last registrar")
	p.Shows(".warning", "Runs are on hold, because <b>gpu has seen more.", "tandem queue release")
	p.Keep("_list")
	p.Click("#pools td a")
	p.Shows("#blocked", "10 queued runs wait for their group or batch.")
	p.Shows("#depth .values", "2,000")
	p.Shows("#wait .values", "6 h")
	p.Until(`document.querySelector("#depth .line").getAttribute("d").split("M").length === 3`)
	p.Keep()
	isGone.Store(true)
	p.Shows(".warning", "The number of queued runs is unknown.")
	p.Counts("#depth", 0)
}

// The overview also warns if the last pool has vanished with its node.
func TestPage_namesSilentNodesAndHowToSettleTheirRuns(t *testing.T) {
	t.Parallel()
	at := time.Date(2030, 6, 15, 12, 0, 0, 0, time.UTC)
	laptop := queue.SilentNode{Node: identity.NodeID{Name: "laptop", UUID: identity.New()}, Runs: 1, SettlesAt: at}
	gpu := queue.SilentNode{Node: identity.NodeID{Name: "<b>gpu", UUID: identity.New()}, Runs: 2, Behind: 18, SettlesAt: at}
	var hasQueue atomic.Bool
	p := open(t, withAnswer(t, "/v1/pools", func(*http.Request) any {
		answer := httpapi.Pools{Pools: []httpapi.NamedPool{}, Unknown: []queue.SilentNode{laptop, laptop, laptop, laptop, laptop, gpu}}
		if hasQueue.Load() {
			answer.Pools = []httpapi.NamedPool{{Name: "model", Running: 2, Waiting: 18, Queue: &queue.Queue{Unknown: 2}}}
		}
		return answer
	}))
	p.Shows(".warning", "Node <b>gpu does not answer", "2 unknown runs, and holds up 18 queued runs",
		"tandem evict --dead "+gpu.Node.UUID.String()+" --reason gone")
	p.Counts(`.warning time[datetime="2030-06-15T12:00:00Z"]`, 5)
	p.Shows(".warning", "also unknown on 1 more node")
	hasQueue.Store(true)
	p.Shows("#pools tr", "model", "2 unknown runs")
	p.Keep()
}
