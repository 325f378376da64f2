package reckon

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// Subscription defines a subscription. Name and Selector are required.
type Subscription = reckonv1.SubscriptionDefinition

// StartOption changes the check of a subscription's start.
type StartOption int

// AcceptIncomplete lets a subscription start although selected events from there on are removed, or its start is after
// the end of the store. LeftOut of the answer then says so, and that is also logged with [log/slog].
const AcceptIncomplete StartOption = 1

// CreateSubscription creates a subscription unless it exists. An existing one keeps the settings that are zero in
// definition. Other differences are [ErrSubscriptionExists]. If a new one would lack events, the call fails with
// EVENTS_MISSING.
func (c *Client) CreateSubscription(
	ctx context.Context, definition *Subscription, options ...StartOption,
) (*reckonv1.CreateSubscriptionResponse, error) {
	request := &reckonv1.CreateSubscriptionRequest{
		Definition:          definition,
		KeepOmittedSettings: true,
		AcceptIncomplete:    slices.Contains(options, AcceptIncomplete),
	}
	answer, err := Call(ctx, c, c.subscriptions.Create, request)
	reportLeftOut(ctx, definition.GetName(), definition.GetStartFrom(), answer.GetLeftOut())
	return answer, err
}

// UpdateSubscription reads the definition, lets change set its fields, and writes it back. After a concurrent
// update it begins again, so change can run several times.
func (c *Client) UpdateSubscription(
	ctx context.Context, name string, change func(*Subscription),
) (*reckonv1.UpdateSubscriptionResponse, error) {
	if change == nil {
		return nil, invalidField("change", "is nil")
	}
	for attempt := 1; ; attempt++ {
		stored, err := c.getSubscription(ctx, name)
		if err != nil {
			return nil, err
		}
		definition := stored.GetDefinition()
		if change(definition); definition.Name != name {
			return nil, invalidField("Name", "is %q, but must stay %q", definition.Name, name)
		}
		request := &reckonv1.UpdateSubscriptionRequest{Definition: definition, ExpectedRevision: stored.Revision}
		answer, err := Call(ctx, c, c.subscriptions.Update, request)
		if !errors.Is(err, Reason("SUBSCRIPTION_CHANGED")) || attempt == updateAttemptsMax {
			reportZeros(ctx, definition, answer.GetSubscription().GetDefinition())
			return answer, err
		}
	}
}

// ResetSubscription moves the checkpoint backward or forward. The zero [Start] is the beginning. It fails for removed
// events like [Client.CreateSubscription].
func (c *Client) ResetSubscription(
	ctx context.Context, name string, to Start, options ...StartOption,
) (*reckonv1.ResetSubscriptionResponse, error) {
	from := &reckonv1.StartFrom{Kind: &reckonv1.StartFrom_Beginning{Beginning: true}}
	switch kind := to.message.GetKind().(type) {
	case *reckonv1.ReadFrom_End:
		from.Kind = &reckonv1.StartFrom_End{End: true}
	case *reckonv1.ReadFrom_TimeUs:
		from.Kind = &reckonv1.StartFrom_TimeUs{TimeUs: kind.TimeUs}
	case *reckonv1.ReadFrom_At:
		stored, err := c.getSubscription(ctx, name)
		if err != nil {
			return nil, err
		}
		from.Kind = &reckonv1.StartFrom_Version{Version: kind.At}
		if stream := stored.GetDefinition().GetSelector().GetStream(); stream == "" || stream == "$all" {
			from.Kind = &reckonv1.StartFrom_Position{Position: kind.At}
		}
	}
	request := &reckonv1.ResetSubscriptionRequest{
		Subscription:     referTo(name),
		To:               from,
		AcceptIncomplete: slices.Contains(options, AcceptIncomplete),
	}
	answer, err := Call(ctx, c, c.subscriptions.Reset, request)
	reportLeftOut(ctx, name, from, answer.GetLeftOut())
	if answer.GetHasReader() {
		slog.WarnContext(ctx, "reckon: the reset rebuilds nothing: a reader continues at its own checkpoint", "subscription", name)
	}
	return answer, err
}

// ReplayParked delivers all parked events again, and returns their number.
func (c *Client) ReplayParked(ctx context.Context, name string) (uint64, error) {
	return c.replay(ctx, name, nil)
}

// ReplayParkedAt is [Client.ReplayParked] for the events at these positions.
func (c *Client) ReplayParkedAt(ctx context.Context, name string, positions ...uint64) (uint64, error) {
	if len(positions) == 0 {
		return 0, nil
	}
	return c.replay(ctx, name, positions)
}

// SelectAll selects all events.
func SelectAll() *reckonv1.Selector {
	return &reckonv1.Selector{Kind: &reckonv1.Selector_All{All: true}}
}

// SelectStream selects the events of one stream.
func SelectStream(stream string) *reckonv1.Selector {
	return &reckonv1.Selector{Kind: &reckonv1.Selector_Stream{Stream: stream}}
}

// SelectPattern selects the events of the streams that match a pattern, such as "orders-*".
func SelectPattern(pattern string) *reckonv1.Selector {
	streams := &reckonv1.EventPattern{Kind: &reckonv1.EventPattern_Stream{Stream: pattern}}
	return &reckonv1.Selector{Kind: &reckonv1.Selector_EventPattern{EventPattern: streams}}
}

// SelectType selects the events of one type.
func SelectType(eventType string) *reckonv1.Selector {
	return &reckonv1.Selector{Kind: &reckonv1.Selector_EventType{EventType: eventType}}
}

// SelectTags selects the events that have all of these tags.
func SelectTags(tags ...string) *reckonv1.Selector {
	return &reckonv1.Selector{Kind: &reckonv1.Selector_Tags{Tags: &reckonv1.Tags{Tags: tags, All: true}}}
}

func (c *Client) replay(ctx context.Context, name string, positions []uint64) (uint64, error) {
	request := &reckonv1.ReplayParkedRequest{Subscription: referTo(name), Positions: positions}
	answer, err := Call(ctx, c, c.subscriptions.ReplayParked, request)
	if removed := answer.GetRemoved(); removed > 0 {
		slog.WarnContext(ctx, "reckon: a subscription lacks parked events", "subscription", name, "removed", removed)
	}
	return answer.GetReplayed(), err
}

func (c *Client) getSubscription(ctx context.Context, name string) (*reckonv1.Subscription, error) {
	answer, err := Call(ctx, c, c.subscriptions.Get, &reckonv1.GetSubscriptionRequest{Subscription: referTo(name)})
	return answer.GetSubscription(), err
}

func referTo(name string) *reckonv1.SubscriptionRef {
	return &reckonv1.SubscriptionRef{Kind: &reckonv1.SubscriptionRef_Name{Name: name}}
}

// reportZeros logs the settings that the store has replaced by their defaults.
func reportZeros(ctx context.Context, sent, stored *Subscription) {
	for field, value := range stored.ProtoReflect().Range {
		if !field.HasPresence() && !sent.ProtoReflect().Has(field) {
			slog.WarnContext(ctx, "reckon: a setting is zero, which counts as omitted",
				"subscription", sent.Name, "setting", field.Name(), "value", value.Interface())
		}
	}
}

func reportLeftOut(ctx context.Context, name string, from *reckonv1.StartFrom, leftOut *reckonv1.LeftOut) {
	var start Start
	if from, isVersion := from.GetKind().(*reckonv1.StartFrom_Version); isVersion {
		start = At(from.Version)
	}
	lack := IncompleteError{Removed: start.selectRemoved(leftOut.GetRemoved()), FuturePositions: leftOut.GetFuturePositions()}
	if lack != (IncompleteError{}) {
		slog.WarnContext(ctx, "reckon: a subscription lacks events", "subscription", name, "error", &lack)
	}
}
