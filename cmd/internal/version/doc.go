// Package version tells which version of Vatwork a command was built from.
package version
