package insightapi

import "context"

// InterfaceID is that of Insight.
var InterfaceID = insight_objects.InterfaceID

// MaxStuck is the length of each list of StuckWork in an ObjectStatus.
const MaxStuck = 10

// A StatusSource is a node's service for durable objects.
type StatusSource interface {
	// ObjectStatus may wait a few seconds for the database. Its cost doesn't grow with the number of objects. The caller must
	// not change the lists.
	ObjectStatus() ObjectStatus
	// ObjectState reads one object from the database, without activating it.
	ObjectState(ctx context.Context, kind, key string) (ObjectState, error)
}
