package reckon

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

var (
	read    = exchange[reckonv1.ReadRequest, reckonv1.ReadResponse]
	readAll = exchange[reckonv1.ReadAllRequest, reckonv1.ReadAllResponse]
	follow  = exchange[reckonv1.FollowRequest, reckonv1.FollowResponse]
)

func TestBrokenReadContinuesInItsFirstState(t *testing.T) {
	const four, nine = "header {last_version: 4}", "header {last_version: 9}"
	const forward, backward = "> direction: DIRECTION_FORWARD ", "> direction: DIRECTION_BACKWARD "
	for want, test := range map[string]struct {
		options ReadOptions
		before  string
		after   []string
	}{
		"0 1 2 3 4":       {ReadOptions{}, batch(0, 1), []string{forward + "start_from {at: 2}", nine, batch(2, 3, 4, 5)}},
		"0 1 2":           {ReadOptions{Limit: 3}, batch(0, 1), []string{forward + "start_from {at: 2} limit: 1", nine, batch(2)}},
		"4 3":             {ReadOptions{Backward: true, Limit: 2}, batch(), []string{backward, nine, batch(6, 5, 4, 3, 2)}},
		"4 3 overtaken":   {ReadOptions{Backward: true}, batch(4), []string{backward + "start_from {at: 3}", nine, batch(3)}},
		"0 overtaken 3 4": {ReadOptions{}, batch(0), []string{nine, batch(3, 4)}},
		"0 overtaken":     {ReadOptions{}, batch(0), []string{nine, batch(7)}},
	} {
		client := scripted(t, read(t, errBroken, four, test.before), read(t, nil, test.after...))
		equal(t, describe(client.Read(t.Context(), "", &test.options)), want)
	}
}

func TestResumedStaleReadWaitsForItsFirstState(t *testing.T) {
	const stale = "> direction: DIRECTION_FORWARD consistency {stale: true}"
	const resumed = "> direction: DIRECTION_FORWARD consistency {at_least_position: 108}"
	const header = "header {next_position: 109}"
	client := scripted(t, read(t, errBroken, stale, header), read(t, nil, resumed, header, batch(0)),
		readAll(t, errBroken, stale, header), readAll(t, nil, resumed, header, batch(0)))
	options := &ReadOptions{Consistency: Stale}
	equal(t, describe(client.Read(t.Context(), "", options)), "0")
	equal(t, describe(client.ReadAll(t.Context(), Filter{}, options)), "0")
}

func TestBrokenScanContinuesAtItsProgress(t *testing.T) {
	client := scripted(t,
		readAll(t, errBroken, "header {next_position: 109}", batch(1), "events {continue_at: 105}"),
		readAll(t, nil, "> direction: DIRECTION_FORWARD start_from {at: 105}",
			"header {next_position: 200}", "events {overtaken: true}", batch(8, 9)))
	equal(t, describe(client.ReadAll(t.Context(), Filter{}, nil)), "1 overtaken 8")
}

func TestFollowerContinuesAtTheStartInItsHeader(t *testing.T) {
	const header = "header {from_position: 105 from_version: 5}"
	for stream, request := range map[string]string{"": "> start_from {at: 105}", "s": `> selector {stream: "s"} start_from {at: 5}`} {
		for _, from := range []Start{{}, End} {
			client := scripted(t, follow(t, nil, header), follow(t, nil, request, header, batch(5), "caught_up {}"))
			equal(t, describe(client.Follow(t.Context(), &FollowOptions{Stream: stream, From: from, UntilCaughtUp: true})), "5")
		}
	}
}

func TestReusedStreamIsANewStream(t *testing.T) {
	const reported = "the events are incomplete: the events below version 2 were removed 2"
	for _, test := range []struct {
		deleted bool
		from    Start
		want    string
	}{{true, Start{}, "2"}, {true, At(1), reported}, {false, Start{}, reported}} {
		removed := fmt.Sprintf("removed {first_version: 2 deleted: %v}", test.deleted)
		client := scripted(t,
			read(t, nil, "header {first_version: 2 last_version: 2 "+removed+"}", batch(2)),
			follow(t, nil, "header {left_out {"+removed+"}}", batch(2), "caught_up {}"))
		equal(t, describe(client.Read(t.Context(), "s", &ReadOptions{From: test.from})), test.want)
		equal(t, describe(client.Follow(t.Context(), &FollowOptions{Stream: "s", From: test.from, UntilCaughtUp: true})), test.want)
	}
}

func TestEachCallRequestsTheUpcast(t *testing.T) {
	const request, failed = "> upcast: true direction: DIRECTION_FORWARD ", `events {events {upcast_error: "no total"}}`
	ctx, client := t.Context(), scripted(t,
		read(t, nil, request, "header {}", failed),
		readAll(t, nil, request, "header {next_position: 1}", failed),
		follow(t, nil, "> upcast: true", "header {}", failed, "caught_up {}"),
		consume(t, nil, `> open {subscription {name: "s"} pull: true extends_timeouts: true key_window: 256 upcast: true}`, "opened {}", "> demand {add: 1}",
			"caught_up {}", "> settle {rest_is_unhandled: true}"),
		read(t, nil, request+"start_from {at: 0}", "header {}", failed),
		readAll(t, nil, request+`filter {terms {query {items {tags: "t"}}}}`, "header {next_position: 1}", failed))
	equal(t, describe(client.Read(ctx, "", &ReadOptions{Upcast: true})), "0")
	equal(t, describe(client.ReadAll(ctx, Filter{}, &ReadOptions{Upcast: true})), "0")
	equal(t, describe(client.Follow(ctx, &FollowOptions{Upcast: true, UntilCaughtUp: true})), "0")
	ignore := func(context.Context, Delivery) error { return nil }
	equal(t, client.Consume(ctx, "s", ignore, &ConsumeOptions{Upcast: true, UntilCaughtUp: true}), nil)

	decider := counter
	decider.Upcast = true
	_, err := Decide(ctx, client, "", decider)
	equal(t, fmt.Sprint(err), `cannot upcast version 0 of "": no total`)
	_, err = DecideByQuery(ctx, client, Query{{Tags: []string{"t"}}}, "", decider)
	equal(t, fmt.Sprint(err), `cannot upcast version 0 of "": no total`)
}

func TestRemovedAndErasedEventsHaveSeparateOptions(t *testing.T) {
	for _, option := range []string{"AllowRemoved", "AllowErased"} {
		client := scripted(t, readAll(t, nil, "header {removed {} next_position: 9}", "events {events {erased: true}}"))
		decider := counter
		decider.AllowRemoved, decider.AllowErased = option != "AllowRemoved", option != "AllowErased"
		_, err := DecideByQuery(t.Context(), client, Query{{Tags: []string{"t"}}}, "s", decider)
		equal(t, strings.Contains(fmt.Sprint(err), "set Decider."+option), true)
	}
}

func TestDoubtFailsADecisionUnlessAllowed(t *testing.T) {
	for _, it := range []struct{ allowRemoved, refuseDoubt, fails bool }{
		{false, false, true}, {true, false, false}, {true, true, true},
	} {
		client, decider := scripted(t, readAll(t, nil, "header {}", "events {doubt: true}")), counter
		decider.AllowRemoved, decider.RefuseDoubt = it.allowRemoved, it.refuseDoubt
		decider.Decide = func(int) ([]NewEvent, error) { return nil, nil }
		_, err := DecideByQuery(t.Context(), client, Query{{Tags: []string{"t"}}}, "s", decider)
		equal(t, strings.Contains(fmt.Sprint(err), "cannot tell"), it.fails)
	}
}

func TestNewSubscriptionWarnsAboutRemovedEvents(t *testing.T) {
	logged, create := captureLog(t), exchange[reckonv1.CreateSubscriptionRequest, reckonv1.CreateSubscriptionResponse]
	for warnings, removed := range []string{"deleted: true", "position: 7"} {
		must(scripted(t, create(t, nil, "left_out {removed {"+removed+"}}")).CreateSubscription(t.Context(), &Subscription{}))
		equal(t, strings.Count(logged.String(), "lacks events"), warnings)
	}
}

func TestFailingFollowerWarnsOnce(t *testing.T) {
	logged, f := captureLog(t), following{client: scripted(t)}
	for _, warnings := range []int{0, 0, 1, 1} {
		f.outage.recordFailure(t.Context(), f.client, slog.String("stream", "s"), errBroken)
		equal(t, strings.Count(logged.String(), "keeps failing"), warnings)
		f.outage.since = f.outage.since.Add(-3 * time.Minute)
	}
}

func TestSnapshotOfAnotherFormIsRefused(t *testing.T) {
	err := Snapshot{&reckonv1.Snapshot{Data: []byte(`{"b":1}`)}}.Decode(&struct{ Due int }{})
	equal(t, strings.Contains(fmt.Sprint(err), `unknown field "b"`), true)
}
