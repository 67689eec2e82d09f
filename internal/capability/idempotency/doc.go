// Package idempotency connects the vat, which carries the idempotency keys of calls, with package saved, which stores
// their outcomes: see vat.WithIdempotencyKey.
package idempotency
