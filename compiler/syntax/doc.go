// Package syntax parses and formats the schema language of Cap'n Proto, which https://capnproto.org/language.html describes. It looks at
// one file at a time, and doesn't know what names mean: package [github.com/vatwork/vatwork/compiler] does.
//
// It reads UTF-8 with or without a byte order mark, UTF-16 with one, and the line ends of all systems.
package syntax
