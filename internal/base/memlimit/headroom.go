package memlimit

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// maxPercent is the highest target of the garbage collector, in the unit of GOGC. Go scales its smallest heap of
// 4 MiB by it.
const maxPercent = 400

// headroom is how many bytes of garbage a small heap may gather.
const headroom = 16 << 20

// minLimit is the lowest memory limit under which a heap gets headroom. The target follows a heap that grows with a
// short delay, and a tighter limit leaves no room for that.
const minLimit = 512 << 20

// AllowHeadroom lets a small heap grow by about 16 MiB between two collections. By default it only doubles, so a busy
// process with few live objects collects a hundred times a second. Larger heaps keep the default, the limit of [Apply]
// still holds, and GOGC or a call of [debug.SetGCPercent] takes precedence. Only the owner of the process calls it.
func AllowHeadroom() {
	if limit := Get(); os.Getenv("GOGC") == "" && (limit == 0 || limit >= minLimit) {
		retarget(100)
	}
}

// retarget sets the target for the live heap, now and after each collection. It stops for good if the target is no
// longer current, because the program has then set its own.
func retarget(current int) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gogc:percent"}}
	metrics.Read(samples)
	if samples[1].Value.Uint64() != uint64(current) {
		return
	}
	percent := percentFor(samples[0].Value.Uint64())
	if percent != current {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), retarget, percent) // The next collection finds this object unreachable.
}

// percentFor returns the target for a live heap of that size. It has coarse steps, because each change stops the world.
func percentFor(live uint64) int {
	return int(min(max(headroom/max(live, 1), 1)*100, maxPercent))
}
