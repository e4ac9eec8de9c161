package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// A room for each key, which keeps what was said in it.
func ExampleNode_Entity() {
	const Say = cluster.Func[string, string]("say")
	room := cluster.Kind{
		Name:  "room",
		Idle:  10 * time.Minute,
		Allow: cluster.AllowAll, // Who may start rooms on this node.
		Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			var box cluster.Mailbox
			var said []string
			return box.Serve(Say.Serve(func(ctx context.Context, text string) (string, error) {
				said = append(said, text)
				return fmt.Sprint(cluster.Key(ctx), " ", said), nil
			})), nil
		},
	}
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Kinds: []cluster.Kind{room}})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	fmt.Println(Say.Call(ctx, node.Entity("room", "lobby"), "hi"))
	fmt.Println(Say.Call(ctx, node.Entity("room", "café"), "salut"))
	fmt.Println(Say.Call(ctx, node.Entity("room", "lobby"), "bye"))
	// Output:
	// lobby [hi] <nil>
	// café [salut] <nil>
	// lobby [hi bye] <nil>
}

// A counter that writes to its store only when it ends. The save has CancelGrace. The node logs its failure, and Drain or
// Close returns it if they have ended the counter. There is no save if the node dies or has lost the lease, or after a
// panic in a turn.
func ExampleEndAfterTurn() {
	var store memoryStore
	const Add = cluster.Func[int, int]("add")
	counter := cluster.Kind{
		Name:      "counter",
		MaxEnding: 8, // Thousands of saves at once would time out while they wait for the store.
		Serve: func(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
			var box cluster.Mailbox
			fence, _ := cluster.Fence(ctx)
			sum, err := store.Load(ctx, fence)
			if err != nil {
				return nil, err
			}
			err = cluster.OnEnd(ctx, func(ctx context.Context, _ error) error { return store.Save(ctx, fence, sum) })
			return box.Serve(Add.Serve(func(ctx context.Context, n int) (int, error) {
				if sum += n; sum >= 100 {
					cluster.EndAfterTurn(ctx)
				}
				return sum, nil
			})), err
		},
	}
	ctx := context.Background()
	warnings := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	node, err := cluster.Start(ctx, cluster.Config{Kinds: []cluster.Kind{counter}, Logger: warnings})
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(Add.Call(ctx, node.Entity("counter", "visits"), 100))
	fmt.Println(Add.Call(ctx, node.Entity("counter", "visits"), 1)) // Another actor answers.

	ctx, stop := context.WithTimeout(ctx, 2*time.Minute)
	defer stop()
	if err := errors.Join(node.Drain(ctx), node.Close()); err != nil {
		log.Print(err) // It says how many counters have not saved, and why.
	}
	fmt.Println("saved", store.value)
	// Output:
	// 100 <nil>
	// 101 <nil>
	// saved 101
}

// A memoryStore stands for a database. A real one refuses a lower fencing number than it has seen.
type memoryStore struct{ value int }

func (s *memoryStore) Load(context.Context, uint64) (int, error) { return s.value, nil }

func (s *memoryStore) Save(_ context.Context, _ uint64, value int) error {
	s.value = value
	return nil
}
