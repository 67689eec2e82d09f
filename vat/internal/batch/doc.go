// Package batch encodes several small messages as one call of vatnet.Batch, and their failures as its results. A batch is
// only an encoding: senders and receivers count, admit and run its messages one by one.
package batch
