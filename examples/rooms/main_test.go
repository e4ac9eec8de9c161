package main

import (
	"log"
	"os"
)

func Example() {
	typed, keyboard, err := os.Pipe()
	if err != nil {
		log.Fatal(err)
	}
	keyboard.WriteString("lobby hi\nkitchen tea?\nlobby bye\n")
	keyboard.Close()
	os.Stdin = typed
	os.Unsetenv("TANDEM_CLUSTER")
	os.Unsetenv("TANDEM_KEYS")
	main()
	// Output:
	// opening lobby
	// lobby [hi]
	// opening kitchen
	// kitchen [tea?]
	// lobby [hi bye]
}
