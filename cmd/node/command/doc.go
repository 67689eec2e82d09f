// Package command implements the vatnode command line, for both cmd/node and cmd/vatnode.
package command
