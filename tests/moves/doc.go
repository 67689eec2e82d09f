// Package moves counts what each guest of a durable object costs when the object's node stops: connections, calls, messages and
// database reads. It has only tests.
package moves
