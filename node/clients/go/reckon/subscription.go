package reckon

import (
	"context"
	"log/slog"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// Subscription defines a subscription. Name and Selector are required.
type Subscription = reckonv1.SubscriptionDefinition

// CreateSubscription creates a subscription unless it exists. One with another definition is [ErrSubscriptionExists].
// LeftOut of the answer says if events from its start on were removed. That is also logged with [log/slog].
func (c *Client) CreateSubscription(
	ctx context.Context, definition *Subscription,
) (*reckonv1.CreateSubscriptionResponse, error) {
	answer, err := Call(ctx, c, c.subscriptions.Create, &reckonv1.CreateSubscriptionRequest{Definition: definition})
	var start Start
	if from, isVersion := definition.GetStartFrom().GetKind().(*reckonv1.StartFrom_Version); isVersion {
		start = At(from.Version)
	}
	leftOut := answer.GetLeftOut()
	lack := IncompleteError{Removed: start.selectRemoved(leftOut.GetRemoved()), FuturePositions: leftOut.GetFuturePositions()}
	if lack != (IncompleteError{}) {
		slog.WarnContext(ctx, "reckon: a new subscription lacks events", "subscription", definition.GetName(), "error", &lack)
	}
	return answer, err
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
