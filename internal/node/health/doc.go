// Package health checks whether a node has started and serves, and whether objects take calls, also for web pages.
package health
