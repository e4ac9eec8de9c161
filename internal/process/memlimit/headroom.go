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
// still holds, and GOGC takes precedence. Only commands call AllowHeadroom.
func AllowHeadroom() {
	if limit := Get(); os.Getenv("GOGC") == "" && (limit == 0 || limit >= minLimit) {
		retarget(100)
	}
}

// AllowHeadroomLazily is [AllowHeadroom] for a process that usually ends before its first collection. Only after that
// does it read the limit, which takes a short command 2 % of its time. The first 16 MiB fit any limit.
func AllowHeadroomLazily() {
	var stats debug.GCStats
	debug.ReadGCStats(&stats)
	if stats.NumGC > 0 || os.Getenv("GOGC") != "" {
		AllowHeadroom()
		return
	}
	runtime.AddCleanup(new(*byte), func(percent int) {
		debug.SetGCPercent(percent)
		AllowHeadroom()
	}, debug.SetGCPercent(maxPercent))
}

// retarget sets the target for the live heap, now and after each collection. current is the target in effect.
func retarget(current int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := percentFor(live[0].Value.Uint64())
	if percent != current {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), retarget, percent) // The next collection finds this object unreachable.
}

// percentFor returns the target for a live heap of that size. It has coarse steps, because each change stops the world.
func percentFor(live uint64) int {
	return int(min(max(headroom/max(live, 1), 1)*100, maxPercent))
}
