// Package streams tests streams on reconnecting references whose host changes, on simulated nodes.
package streams
