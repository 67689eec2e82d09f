// Package ops tests what operators rely on: the alerts of docs/alerts.yaml, the metrics, logs and traces behind them,
// readiness, and that a node's cost doesn't grow with its history.
package ops
