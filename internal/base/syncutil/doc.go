// Package syncutil has small concurrency tools. All of them work in a synctest bubble.
package syncutil
