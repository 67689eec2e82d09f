package suite

import (
	"context"
	_ "embed"
	"os"
	"path/filepath"

	"github.com/vatwork/vatwork/bench/systems"
)

//go:embed capnweb.mjs
var capnwebServer string

// setUpWeb compares package web with capnweb's own server in Node.js. One client, which is in this process, calls both.
func setUpWeb(ctx context.Context, s *benchRun) {
	s.addCallers(s.connect(ctx, overTCP(systems.VatworkWeb), 2).subject, 1, 64, 256)
	packages := must(filepath.Abs("web/client"))
	if _, err := os.Stat(filepath.Join(packages, "node_modules/ws")); err != nil {
		s.report("to measure capnweb's own server, run npm ci in web/client, and the bench in the root of the repository")
		return
	}
	node := s.start("node", "--input-type=module", "--eval", capnwebServer, packages)
	c := s.connectTo(ctx, overTCP(systems.VatworkWeb), node, 2)
	c.row.System = "capnweb"
	s.addCallers(c.subject, 1, 64, 256)
}
