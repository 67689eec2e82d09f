// Package starter implements "vatgen init", which copies an example into a user's module.
//
// The example is not embedded. It is read from the Vatwork source that vatgen was built from, which the new program needs anyway.
package starter
