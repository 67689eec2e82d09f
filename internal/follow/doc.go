// Package follow has what references need that follow their object from host to host: live references to a name, and those to objects by key.
package follow
