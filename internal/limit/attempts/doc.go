// Package attempts tries several ways to the same result, such as the addresses of a peer, without waiting long for a silent one.
package attempts
