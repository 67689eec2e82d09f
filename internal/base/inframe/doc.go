// Package inframe has the memory of received messages. The transport fills it, and the codec recycles it.
package inframe
