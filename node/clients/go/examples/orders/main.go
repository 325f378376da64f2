// The order service of the tutorial. Its argument is the URL of a store.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"reckon.dev/reckon.git/node/clients/go/reckon"
)

func main() {
	ctx := context.Background()
	store, err := reckon.Connect(os.Args[1])
	check(err)
	defer store.Close()

	placed := reckon.NewEvent{Type: "OrderPlaced", Data: map[string]any{"customer": "ada", "total": 120}}
	for range 2 {
		_, err = store.Append(ctx, "orders-1", reckon.NoStream, placed)
		if conflict, ok := errors.AsType[*reckon.WrongExpectedVersionError](err); ok {
			fmt.Println("refused:", conflict.Stream, "is at version", conflict.Actual)
			continue
		}
		check(err)
		fmt.Println("placed orders-1")
	}

	_, err = reckon.Decide(ctx, store, "orders-1", reckon.Decider[int64]{Evolve: amountDue, Decide: pay})
	check(err)
	fmt.Println("paid orders-1")

	billing := &reckon.Subscription{Name: "billing", Selector: reckon.SelectType("OrderPlaced")}
	_, err = store.CreateSubscription(ctx, billing)
	check(err)
	check(store.Consume(ctx, "billing", bill, &reckon.ConsumeOptions{UntilCaughtUp: true}))
}

func amountDue(due int64, event reckon.Event) (int64, error) {
	var data struct{ Total, Amount int64 }
	err := event.Decode(&data)
	return due + data.Total - data.Amount, err
}

func pay(due int64) ([]reckon.NewEvent, error) {
	if due == 0 {
		return nil, nil
	}
	return []reckon.NewEvent{{Type: "OrderPaid", Data: map[string]any{"amount": due}}}, nil
}

func bill(_ context.Context, order reckon.Delivery) error {
	_, err := fmt.Println("bill for", order.StreamId)
	return err
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
