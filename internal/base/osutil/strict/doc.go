// Package strict finds files and folders that another user could change, as StrictModes of sshd
// does, and secrets that another user could read. It knows what Kubernetes does to volumes.
package strict
