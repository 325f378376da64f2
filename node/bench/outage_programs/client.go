// `client URL follow|consume`: prints the data of each received event.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"reckon.dev/reckon.git/node/clients/go/reckon"
)

func main() {
	ctx := context.Background()
	store, err := reckon.Connect(os.Args[1])
	check(err)
	if os.Args[2] == "follow" {
		for event, err := range store.Follow(ctx, &reckon.FollowOptions{Stream: "ticks"}) {
			check(err)
			check(show(event.Data))
		}
		return
	}
	check(store.Consume(ctx, "go", func(_ context.Context, event reckon.Delivery) error { return show(event.Data) }, nil))
}

func show(data []byte) error {
	_, err := fmt.Printf("{\"data\": %s}\n", data)
	return err
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
