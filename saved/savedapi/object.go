package savedapi

import "github.com/vatwork/vatwork/internal/api/storeapi"

// ObjectName returns the readable name of the object with the given id.
//
// Deprecated: It is exported only for Vatwork's own packages.
func ObjectName(id string) string { return storeapi.ObjectName(id) }

// ActorName returns the name of the actor of an object, without the number at its end.
//
// Deprecated: It is exported only for Vatwork's own packages.
func ActorName(kind, id string) string { return storeapi.ActorName(kind, id) }
