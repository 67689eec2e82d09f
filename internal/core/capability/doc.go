// Package capability has the conventions for calls that the vat, its engine and package saved share: the methods that a
// narrowed reference allows ([PickMethods]), idempotency keys ([KeyedCall]), and the durability [Gate].
package capability
