package cases

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"reckon.dev/reckon.git/node/clients/go/reckon"
	"reckon.dev/reckon.git/node/clients/go/reckontest"
	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

type run struct {
	*testing.T
	store *reckon.Client
	name  string

	upcasts    bool
	isStrict   bool
	accepts    *bool
	checkpoint *string
	keyIDs     map[string]bool
	times      map[string]time.Time
}

func (r run) apply(verb string, words []string) (any, error) {
	ctx, store, name := r.Context(), r.store, r.name
	padded := append(slices.Clone(words), "", "")
	word := padded[0]
	number := func(index int) uint64 { return must(strconv.ParseUint(cmp.Or(padded[index], "0"), 10, 64)) }
	switch verb {
	case "append":
		events := slices.Repeat([]reckon.NewEvent{{Type: name, Data: struct{}{}}}, int(number(0)))
		return must(store.Append(ctx, name, reckon.AnyVersion, events...)).Streams[0].LastVersion, nil
	case "store":
		event, err := r.roundTrip(ctx, reckon.NewEvent{Data: find(values, word)})
		return string(event.GetData()), err
	case "construct":
		event := reckon.MakeEvent(reckon.NewEvent{Type: "T", Data: find(values, word)})
		event.Version = 7
		return fmt.Sprintf("%s %d %s", event.StreamId, event.Version, event.Data), nil
	case "ids":
		id, tag := fmt.Sprint(values["uuid"]), fmt.Sprint(values["enum"])
		event := must(r.roundTrip(ctx, reckon.NewEvent{CorrelationID: id, Tags: []string{tag}}))
		return event.GetCorrelationId() + " " + event.Tags[0], nil
	case "trace":
		ctx, span := otel.Tracer("test").Start(ctx, "request")
		defer span.End()
		event, err := r.roundTrip(ctx, reckon.NewEvent{})
		return strings.Contains(event.GetTraceparent(), span.SpanContext().TraceID().String()), err
	case "read":
		return listVersions(store.Read(ctx, name, &reckon.ReadOptions{Upcast: true, AcceptUnconverted: *r.accepts}))
	case "tick":
		for index := range number(0) {
			time.Sleep(2 * time.Millisecond)
			r.times[fmt.Sprint(index)] = must(r.roundTrip(ctx, reckon.NewEvent{})).Time()
		}
		return "", nil
	case "range":
		return r.listRange(word, words[1:])
	case "version-at":
		version, found, err := store.VersionAt(ctx, name, find(r.times, word), nil)
		if lack, isLack := errors.AsType[*reckon.IncompleteError](err); isLack {
			return nameLack(lack), nil
		} else if !found {
			return "none", err
		}
		return version, err
	case "occurred":
		var occurredAt time.Time
		if word != "none" {
			occurredAt = time.UnixMicro(must(strconv.ParseInt(word, 10, 64)))
		}
		event := must(r.roundTrip(ctx, reckon.NewEvent{OccurredAt: occurredAt}))
		if event.OccurredAt().IsZero() {
			return "none", nil
		}
		return event.OccurredAt().UnixMicro(), nil
	case "follow":
		return listVersions(store.Follow(ctx, &reckon.FollowOptions{Stream: name, Upcast: true, AcceptUnconverted: *r.accepts, UntilCaughtUp: true}))
	case "first":
		event, err := takeFirst(store.Follow(ctx, &reckon.FollowOptions{Stream: name}))
		return event.GetVersion(), err
	case "changes":
		return r.listChanges(word == "incomplete")
	case "foreign-checkpoint":
		r.store = must(reckon.Connect(reckontest.StartNode(r.T) + "?timeout=1m"))
		defer r.store.Close()
		must(r.apply("create", nil))
		must(r.apply("append", []string{"1"}))
		return silently(r.listChanges(false))
	case "version":
		if version, err := store.StreamVersion(ctx, name); !errors.Is(err, reckon.ErrStreamNotFound) {
			return version, err
		}
		return "none", nil
	case "delete":
		return silently(store.DeleteStream(ctx, name, reckon.AtVersion(number(0))))
	case "truncate":
		return silently(store.TruncateStream(ctx, name, number(0)))
	case "encrypt":
		request := parse(&reckonv1.EncryptRequest{}, `{"rule": {"streamId": %q}}`, name)
		return silently(reckon.Call(ctx, store, reckonv1.NewKeysClient(store.Conn()).Encrypt, request))
	case "erase":
		type erase func(context.Context, string, ...reckon.EraseOption) (*reckonv1.EraseResponse, error)
		answer, err := find(map[string]erase{"stream": store.EraseStream, "key": store.EraseKey}, word)(ctx, name)
		return answer.GetChanged(), err
	case "accept":
		*r.accepts = true
		return "", nil
	case "erase-uncovered":
		answer, err := store.EraseStream(ctx, name, reckon.AcceptUncovered())
		return answer.GetReadableEvents(), err
	case "break-upcast":
		const schema = `{"eventType": %q, "version": 2, "definition": {"upcasts": [{"fromVersion": 1, "transform": %q}]}}`
		request := parse(&reckonv1.RegisterSchemaRequest{}, schema, name, `{"data": event.data.missing}`)
		return silently(reckon.Call(ctx, store, reckonv1.NewSchemasClient(store.Conn()).Register, request))
	case "save":
		state, isBlank := blankStates[word]
		if !isBlank {
			state = []any{find(values, word)}
		}
		return "", store.SaveSnapshot(ctx, name, 1, state, &reckon.SaveSnapshotOptions{AcceptIncomplete: true})
	case "save-raw":
		return "", store.SaveSnapshot(ctx, name, 1, must(json.Marshal([]any{find(values, word)})), nil)
	case "schema":
		return r.registerSchema(name, number(0), padded[1])
	case "other-schema":
		return r.registerSchema(name+"-other", 2, "1")
	case "delete-schema":
		return r.deleteSchema(name)
	case "foreign-snapshot":
		data := must(json.Marshal([]any{find(values, word)}))
		request := &reckonv1.SaveSnapshotRequest{StreamId: name, Version: 1, Data: data, Metadata: []byte(padded[1])}
		return silently(reckon.Call(ctx, store, reckonv1.NewSnapshotsClient(store.Conn()).Save, request))
	case "decide", "upcast", "strict":
		r.upcasts = verb != "decide"
		r.isStrict = verb == "strict"
		return decide[any](r, word, uint(number(1)))
	case "restore":
		return find(conversions, word)(r, word, uint(number(1)))
	case "create":
		definition := &reckon.Subscription{Name: name, Selector: reckon.SelectStream(name)}
		options := startOptions(words)
		applySettings(definition, words[len(options):])
		answer, err := store.CreateSubscription(ctx, definition, options...)
		return answer.GetCreated(), err
	case "update":
		answer, err := store.UpdateSubscription(ctx, name, func(it *reckon.Subscription) { applySettings(it, words) })
		definition := answer.GetSubscription().GetDefinition()
		return fmt.Sprint(definition.GetAckTimeoutMs(), definition.GetMaxRetries()), err
	case "reset":
		var to reckon.Start
		if word != "start" {
			to = reckon.At(number(0))
		}
		return silently(store.ResetSubscription(ctx, name, to, startOptions(words[1:])...))
	case "replay":
		if word == "none" {
			return store.ReplayParkedAt(ctx, name)
		}
		return store.ReplayParked(ctx, name)
	case "parked":
		return r.listParked(), nil
	case "consume", "batches":
		return r.consume(word, time.Duration(number(1))*time.Millisecond, verb == "batches")
	}
	return nil, errors.New(verb + " is unknown")
}

func (r run) roundTrip(ctx context.Context, event reckon.NewEvent) (reckon.Event, error) {
	event.Type = r.name
	if _, err := r.store.Append(ctx, r.name, reckon.AnyVersion, event); err != nil {
		return reckon.Event{}, err
	}
	return takeFirst(r.store.Read(ctx, r.name, &reckon.ReadOptions{Backward: true}))
}

func (r run) listRange(scope string, words []string) (text string, _ error) {
	var options reckon.ReadOptions
	for _, word := range words {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "backward":
			options.Backward = true
		case "since":
			options.Since = find(r.times, value)
		case "until":
			options.Until = find(r.times, value)
		case "from":
			options.From = reckon.At(must(strconv.ParseUint(value, 10, 64)))
		case "limit":
			options.Limit = must(strconv.ParseUint(value, 10, 64))
		default:
			return "", errors.New(word + " is unknown")
		}
	}
	events := r.store.Read(r.Context(), r.name, &options)
	if scope == "all" {
		events = r.store.ReadAll(r.Context(), reckon.Filter{Types: []string{r.name}}, &options)
	}
	for event, err := range events {
		if lack, isLack := errors.AsType[*reckon.IncompleteError](err); isLack {
			text += " " + nameLack(lack)
		} else if err != nil {
			return "", err
		} else {
			text += fmt.Sprint(" ", event.Version)
		}
	}
	return text, nil
}

func nameLack(lack *reckon.IncompleteError) string {
	if lack.Removed == nil {
		return lack.Error()
	}
	return fmt.Sprint("removed@", lack.Removed.FirstVersion)
}

func (r run) listChanges(acceptIncomplete bool) (text string, _ error) {
	options := &reckon.ChangesOptions{Checkpoint: *r.checkpoint, Upcast: true, AcceptUnconverted: *r.accepts, AcceptIncomplete: acceptIncomplete}
	for batch, err := range r.store.Changes(r.Context(), r.name, options) {
		if err != nil {
			return "", err
		}
		for _, change := range batch.Changes {
			switch change := change.(type) {
			case reckon.Event:
				r.keyIDs[change.KeyId] = true
				text += fmt.Sprint(" ", change.Version)
			case reckon.Removal:
				if change.Stream == r.name {
					text += fmt.Sprint(map[bool]string{true: " deleted@", false: " truncated@"}[change.Deleted], change.FirstVersion)
				}
			case reckon.Erasure:
				if r.keyIDs[change.KeyID] {
					text += " erased"
				}
			}
		}
		if *r.checkpoint = batch.Checkpoint; batch.CaughtUp {
			break
		}
	}
	return text, nil
}

func (r run) listParked() (text string) {
	request := parse(&reckonv1.ListParkedRequest{}, `{"subscription": {"name": %q}}`, r.name)
	for _, event := range must(reckonv1.NewSubscriptionsClient(r.store.Conn()).ListParked(r.Context(), request)).Events {
		text += fmt.Sprint(" ", event.Version, " ", event.Reason)
	}
	return text
}

func (r run) consume(handler string, extendFor time.Duration, inBatches bool) (handled string, err error) {
	act := func() error { select {} }
	if handler != "hanging" && handler != "tuning" {
		act = find(handlers, handler)
	}
	handle := func(_ context.Context, batch []reckon.Delivery) error {
		var versions []string
		for _, event := range batch {
			if event.Version == 0 && handler == "tuning" {
				must(r.apply("update", []string{"ackTimeoutMs=300"}))
			}
			if event.Version == 1 && (event.Attempt == 1 || handler == "hanging") {
				if err := act(); err != nil {
					return err
				}
			}
			versions = append(versions, fmt.Sprint(event.Version))
		}
		handled += " " + strings.Join(versions, "+")
		return nil
	}
	options := &reckon.ConsumeOptions{Upcast: true, AcceptUnconverted: *r.accepts, UntilCaughtUp: true, ExtendFor: extendFor}
	if inBatches {
		err = r.store.ConsumeBatches(r.Context(), r.name, handle, options)
	} else {
		handleOne := func(ctx context.Context, event reckon.Delivery) error { return handle(ctx, []reckon.Delivery{event}) }
		err = r.store.Consume(r.Context(), r.name, handleOne, options)
	}
	return handled, err
}

func decide[Value any](r run, value string, every uint) (any, error) {
	state, folded := []Value{find(values, value).(Value)}, 0
	decision, err := reckon.Decide(r.Context(), r.store, r.name, reckon.Decider[[]Value]{
		Evolve: func([]Value, reckon.Event) ([]Value, error) { folded++; return state, nil },
		Decide: func([]Value) ([]reckon.NewEvent, error) { return nil, nil },

		SnapshotSchemaVersion: 1, SnapshotEvery: every, AllowRemoved: !r.isStrict, Upcast: r.upcasts, AcceptUnconverted: *r.accepts,
	})
	if errors.As(err, new(*reckon.IncompleteError)) {
		return "incomplete", nil
	}
	if err == nil && !reflect.DeepEqual(decision.State, state) {
		r.Errorf("the state is %v", decision.State)
	}
	if decision.Doubt {
		return fmt.Sprint(folded, " doubt"), err
	}
	return folded, err
}

func listVersions(events iter.Seq2[reckon.Event, error]) (text string, _ error) {
	for event, err := range events {
		if err != nil {
			return "", err
		}
		text += fmt.Sprint(" ", event.Version)
	}
	return text, nil
}

func takeFirst(events iter.Seq2[reckon.Event, error]) (reckon.Event, error) {
	for event, err := range events {
		return event, err
	}
	return reckon.Event{}, errors.New("no event")
}

func applySettings(definition *reckon.Subscription, words []string) {
	for _, word := range words {
		key, value, _ := strings.Cut(word, "=")
		proto.Merge(definition, parse(&reckon.Subscription{}, "{%q: %s}", key, value))
	}
}

func parse[Message proto.Message](message Message, format string, values ...any) Message {
	return must(message, protojson.Unmarshal(fmt.Appendf(nil, format, values...), message))
}

func silently(_ any, err error) (any, error) { return "", err }

func startOptions(words []string) []reckon.StartOption {
	if len(words) == 1 && words[0] == "incomplete" {
		return []reckon.StartOption{reckon.AcceptIncomplete}
	}
	return nil
}
