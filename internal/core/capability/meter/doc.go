// Package meter has the histograms and spans of calls. The engine finds a call's [Method] in a [Meter], and reports to it
// as it sends and runs the call. That allocates nothing unless the call is part of a trace.
//
// vat/telemetry is its API for programs with their own OpenTelemetry SDK, and internal/node/telemetry exports its counts.
package meter
