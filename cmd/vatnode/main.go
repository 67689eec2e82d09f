// Command vatnode runs, inspects and manages Vatwork nodes. It is the same program as cmd/node, which has the
// documentation. This copy exists because "go install" names a program after its directory, and "node" would clash with
// Node.js.
package main

import (
	"os"

	"github.com/vatwork/vatwork/cmd/node/command"
)

func main() { os.Exit(command.Run(os.Args[1:])) }
