// Package telemetry tells operators about the vat of a node or client: traces and metrics of its calls for
// OpenTelemetry, and the page /metrics for Prometheus. It also hides internal calls between nodes and commands
// from the interceptors of programs.
package telemetry
