// Package bytesize parses and formats numbers of bytes for flags, such as 512MiB.
package bytesize
