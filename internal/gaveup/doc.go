// Package gaveup marks the error of an actor that has failed and will not restart, so that health checks can tell it
// from that of an actor that was stopped on purpose.
package gaveup
