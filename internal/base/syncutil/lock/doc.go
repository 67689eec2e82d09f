// Package lock has mutexes that can be held while a database or another node is asked.
package lock
