// Command fleet is a process of TestLongFleet. "fleet nodes" runs many light nodes. With other arguments, it is the
// command registrar.
//
// Each line of standard input ends the current processor profile, and names the file of the next one unless it is empty.
// The process exits when its input ends.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/registrar"
)

func main() {
	var wg sync.WaitGroup
	wg.Go(func() {
		writeProfiles()
		os.Exit(0)
	})
	if len(os.Args) > 1 && os.Args[1] == "nodes" {
		startNodes(os.Args[2:])
		wg.Wait()
	}
	registrar.Main()
}

// writeProfiles follows standard input until it ends. Each processor profile gets one of the heap beside it.
func writeProfiles() {
	finish := func() {}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		finish()
		finish = func() {}
		name := lines.Text()
		if name == "" {
			continue
		}
		cpu, heap := create(name+".cpu"), create(name+".heap")
		check(pprof.StartCPUProfile(cpu))
		finish = func() {
			pprof.StopCPUProfile()
			check(pprof.WriteHeapProfile(heap))
			check(cpu.Close())
			check(heap.Close())
			fmt.Println("wrote", name)
		}
	}
}

func create(name string) *os.File {
	f, err := os.Create(name)
	check(err)
	return f
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// startNodes starts the nodes that args describe. They run until the process ends.
func startNodes(args []string) {
	join := flag.String("join", "", "URLs of NATS")
	prefix := flag.String("prefix", "", "start of the nodes' names")
	count := flag.Int("count", 1, "number of nodes")
	actors := flag.Int("actors", 1, "actors of each node")
	spread := flag.Duration("spread", 0, "time over which the starts are spread")
	check(flag.CommandLine.Parse(args))
	debug.SetGCPercent(400) // A collection delays all nodes of this process, which real nodes do not do to each other.
	var wg sync.WaitGroup
	for i := range *count {
		wg.Go(func() {
			<-time.After(*spread * time.Duration(i) / time.Duration(*count))
			// An idle listener for direct connections takes no time, but one machine has too few ports for them.
			cfg := cluster.Config{Name: fmt.Sprint(*prefix, i), Join: *join, Ring: "127.0.0.1:0", Direct: cluster.DirectOff}
			node := retry(func(ctx context.Context) (*cluster.Node, error) { return cluster.Start(ctx, cfg) })
			for a := range *actors {
				retry(func(ctx context.Context) (*cluster.Portal, error) { return node.Spawn(ctx, fmt.Sprint("light", a)) })
			}
		})
	}
	wg.Wait()
}

// retry calls f until it succeeds, with growing pauses, as a supervisor would. It prints each failure, for the test
// to count.
func retry[T any](f func(context.Context) (T, error)) T {
	for pause := time.Second; ; pause = min(2*pause, 16*time.Second) {
		ctx, stop := context.WithTimeout(context.Background(), time.Minute)
		result, err := f(ctx)
		stop()
		if err == nil {
			return result
		}
		fmt.Println("retry:", err)
		<-time.After(pause)
	}
}
