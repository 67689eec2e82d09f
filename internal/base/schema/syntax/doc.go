// Package syntax parses and formats the Cap'n Proto schema language (https://capnproto.org/language.html). It handles
// one file at a time, and leaves name resolution to package [github.com/vatwork/vatwork/compiler].
//
// It accepts UTF-8 with or without a byte order mark, UTF-16 with one, and any line endings.
package syntax
