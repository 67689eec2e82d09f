// Package lock has a mutex that can be held while a database or another node is asked, and other ways to wait for goroutines.
package lock
