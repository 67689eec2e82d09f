package storeapi

import (
	"encoding/hex"
	"fmt"
	"time"

	"capnproto.org/go/capnp/v3"
)

// Name returns the readable name of the object of a reference.
func (r *Reference) Name() string { return ObjectName(string(r.Object)) }

// ObjectName returns the readable name of the object with the given id. It begins with the random half of the id, because the ids of
// objects that were saved within seconds begin alike.
func ObjectName(id string) string {
	half := len(id) / 2
	return hex.EncodeToString([]byte(id[half:] + id[:half]))
}

// ActorName returns the name of the actor of an object, without the number at its end: a node can have several stores, and can host an
// object again.
func ActorName(kind, id string) string { return fmt.Sprintf("%s.%.8s", kind, ObjectName(id)) }

// Time returns a time of an entry. 0 is the zero time.
func Time(nanoseconds int64) time.Time {
	if nanoseconds == 0 {
		return time.Time{}
	}
	return time.Unix(0, nanoseconds)
}

// WakeMethod is called only by the host of an object by key. It belongs to no schema, so callers do not see it. Its parameter is the name of the
// reminder, as Data.
var WakeMethod = capnp.Method{InterfaceID: 0xb0c4d5e9a1f27386, InterfaceName: "saved.Waker", MethodName: "Wake"}

// ReminderMethod is WakeMethod for reminders with a name, so that logs and errors name the program's method.
var ReminderMethod = capnp.Method{InterfaceID: WakeMethod.InterfaceID, MethodID: 1, InterfaceName: "saved.ReminderHandler", MethodName: "OnReminder"}

// MethodNames returns the names of the methods that t allows. None means all.
func (t *Terms) MethodNames() (names []string) {
	for _, m := range t.Methods {
		names = append(names, m.Name)
	}
	return names
}
