package search_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandem-actors/tandem/builtin/search"
	"github.com/tandem-actors/tandem/cluster"
)

// This example sends one batch with one file to a searcher, and prints the matches.
func Example() {
	root, err := os.MkdirTemp("", "search")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(root)
	if err := os.WriteFile(filepath.Join(root, "barn.txt"), []byte("hay\na needle\nhay\n"), 0o600); err != nil {
		log.Fatal(err)
	}

	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	searcher, err := node.Spawn(ctx, search.Name, search.Endpoint())
	if err != nil {
		log.Fatal(err)
	}

	type parent = cluster.Parent[search.Down, search.Up, search.Summary]
	query := search.Query{Pattern: []byte("needle"), Root: []byte(root)}
	summary, err := search.Task.Open(ctx, searcher, query, func(ctx context.Context, c *parent, _ cluster.None) error {
		if err := c.Send(ctx, search.Down{Paths: [][]byte{[]byte("barn.txt")}}); err != nil {
			return err
		}
		for up, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			for _, found := range up.Found {
				fmt.Printf("%s", found.Lines)
			}
			if up.Done {
				break // Returning closes the stream, which ends the search.
			}
			if err := c.Send(ctx, search.Down{Acks: 1}); err != nil {
				return err
			}
		}
		return nil
	})
	fmt.Printf("%+v %v\n", summary, err)
	// Output:
	// 2:a needle
	// {Files:1 Bytes:17 Lines:1} <nil>
}

func ExampleScan() {
	text := strings.NewReader("hay\na needle\nhay\nneedles")
	result, err := search.Scan(text, []byte("needle"), func(line int64, text []byte) error {
		fmt.Printf("%d:%s\n", line, text)
		return nil
	})
	fmt.Println(result.Lines, err)
	// Output:
	// 2:a needle
	// 4:needles
	// 2 <nil>
}
