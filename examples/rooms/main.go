// Rooms is a chat with one actor for each room. Each line of its input is the name of a room and a text:
//
//	echo lobby hello | go run ./examples/rooms
//
// With $TANDEM_CLUSTER, all of its processes share the rooms.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// Say adds a text to a room, and returns all that was said there.
const Say = cluster.Func[string, []string]("say")

var room = cluster.Kind{
	Name:  "room",
	Idle:  10 * time.Minute,
	Allow: cluster.AllowAll, // Other nodes may start rooms here.
	Serve: func(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
		fmt.Println("opening", cluster.Key(ctx))
		var box cluster.Mailbox
		var said []string // Each room has its own.
		return box.Serve(Say.Serve(func(_ context.Context, text string) ([]string, error) {
			said = append(said, text)
			return said, nil
		})), nil
	},
}

func main() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{
		Join: os.Getenv("TANDEM_CLUSTER"), Keys: os.Getenv("TANDEM_KEYS"), Kinds: []cluster.Kind{room},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		key, text, _ := strings.Cut(lines.Text(), " ")
		if said, err := Say.Call(ctx, node.Entity("room", key), text); err != nil {
			log.Print(err)
		} else {
			fmt.Println(key, said)
		}
	}
}
