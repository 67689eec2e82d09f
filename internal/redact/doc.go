// Package redact marks the parts of error texts that only members of the cluster and logs get, such as the address of a database.
package redact
