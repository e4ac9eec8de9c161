package client_test

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
)

func Example() {
	// In Python: def resize(url: str, width: int) -> str
	type Picture struct {
		URL   string `json:"url"`
		Width int    `json:"width"`
	}
	const Resize = cluster.Func[Picture, string]("resize")

	c, err := client.New(client.Config{}) // The cluster of $TANDEM_GATEWAY, tandem local or tandem login.
	if err != nil {
		panic(err)
	}
	defer c.Close()

	ctx := context.Background()
	run, err := Resize.Queue(ctx, c.Named("pictures"), Picture{"s3://photos/1.jpg", 640}, cluster.RunOptions{})
	if err != nil {
		panic(err)
	}
	fmt.Println(run.Wait(ctx))

	out, err := cluster.Program("").Call(ctx, c.Named("ffmpeg"), cluster.Command{Args: []string{"-version"}})
	fmt.Println(string(out.Stdout), out.ExitCode, err)
}

func ExampleClient_Entity() {
	c, err := client.New(client.Config{})
	if err != nil {
		panic(err)
	}
	defer c.Close()

	ctx := context.Background()
	const Total = cluster.Func[cluster.None, int]("total")
	fmt.Println(Total.Call(ctx, c.Entity("cart", "ann"), cluster.None{}))
}
