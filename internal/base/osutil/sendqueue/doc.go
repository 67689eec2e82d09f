// Package sendqueue asks the kernel about the bytes that a socket has yet to deliver.
package sendqueue
