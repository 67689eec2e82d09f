// Package health checks whether a node serves, and whether objects take calls, also for web pages.
package health
