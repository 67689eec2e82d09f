// Command vatnode runs, inspects and manages Vatwork nodes. "vatnode --help" lists its commands. Install it from
// cmd/vatnode, which is the same program.
//
// "vatnode run" runs a node until it gets a signal. vatnode.toml is an example settings file.
//
// Most other commands query the node in a data directory (--data or VATNODE_DATA), whichever program started it. They
// use a socket that only the node's user can open, and wait a few seconds for a node that is starting. Most of them
// support --json.
//
// "vatnode demo" shows a three-party handoff message by message, "vatnode bench handoff" measures handoffs, and
// "vatnode soak" tests them under failures.
//
// # Access
//
// Cluster members and the vats in the --allow file may connect. Refusals are logged with the vat's ID. A vat is
// disconnected when it is expelled or removed from the file. Only one node can use a data directory at a time, and
// other users must not have write access to it or to the settings files.
//
// # Exit codes
//
// Errors are printed to standard error.
//
//	0  success
//	1  failure
//	2  invalid command line or settings; nothing was started
//	3  no such name or member
//	4  no node is running in the data directory
//	5  a member, or the host or holder of a name, doesn't respond
package main
