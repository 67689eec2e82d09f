// Package repo has only tests. They check the house rules of this repository, which are in rules_test.go: which
// package may import which; that the root package stays small; that the protocol uses no clock, socket, random number or
// goroutine; that every package has a comment; that libraries do not print; and how long a file and a function may be. If a
// rule is wrong, change it there.
//
// Other tests compare the documents with the source: quoted code, links, names of tests, the tables of limits, and the output
// of commands.
package repo
