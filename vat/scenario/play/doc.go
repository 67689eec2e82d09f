// Package play defines the interface of the objects in Vatwork's scenario tests.
//
// Deprecated: It is public only for backward compatibility.
package play
