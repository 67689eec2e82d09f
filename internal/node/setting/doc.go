// Package setting checks the settings of a node, and reads the certificates that they name.
//
// A setting has two names: Go programs set a field of vatwork.Config, and operators a flag or a variable. So
// the text of an [Error] has fields in braces, as in "{Listen} is in use", and [Error.Text] inserts the
// names that its reader knows.
package setting
