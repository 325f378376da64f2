package reckon

import "reckon.dev/reckon.git/node/clients/go/reckonv1"

// Consistency says how recent the state of a read must be. The zero value is linearizable: the read reflects each write
// that was acknowledged before it.
type Consistency struct{ message *reckonv1.Consistency }

// Stale accepts the state that the node has. It needs no leader, except once after each start of the node.
var Stale = Consistency{&reckonv1.Consistency{Kind: &reckonv1.Consistency_Stale{Stale: true}}}

// AtLeast waits until the node has the event at this position.
func AtLeast(position uint64) Consistency {
	return Consistency{&reckonv1.Consistency{Kind: &reckonv1.Consistency_AtLeastPosition{AtLeastPosition: position}}}
}
