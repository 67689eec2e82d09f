// Package stop tests graceful stops of simulated nodes and clients, through the public API.
package stop
