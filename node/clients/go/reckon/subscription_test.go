package reckon

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

func TestUpdateKeepsConcurrentChangeAndReportsZero(t *testing.T) {
	get := exchange[reckonv1.GetSubscriptionRequest, reckonv1.GetSubscriptionResponse]
	update := exchange[reckonv1.UpdateSubscriptionRequest, reckonv1.UpdateSubscriptionResponse]
	logged := captureLog(t)
	client := scripted(t,
		get(t, nil, `subscription {revision: 1 definition {name: "s" pool_size: 2}}`),
		update(t, refuse(codes.Aborted, "SUBSCRIPTION_CHANGED", nil), `> expected_revision: 1 definition {name: "s"}`),
		get(t, nil, `subscription {revision: 2 definition {name: "s" pool_size: 2 hold_key: true}}`),
		update(t, nil, `> expected_revision: 2 definition {name: "s" hold_key: true}`,
			`subscription {definition {name: "s" pool_size: 1 hold_key: true}}`))
	must(client.UpdateSubscription(t.Context(), "s", func(s *Subscription) { s.PoolSize = 0 }))
	equal(t, strings.Count(logged.String(), "counts as omitted"), 1)
	equal(t, strings.Contains(logged.String(), "setting=pool_size value=1"), true)
}
