// Package certfile reads the certificates of TLS servers from PEM files.
package certfile
