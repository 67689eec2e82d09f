package webserver

import (
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

// PrintSignInLink shows a link to the server of a setting if the process has a terminal. The link is a secret, so it bypasses the log,
// and is never written to a file or a pipe.
func (s *Servers) PrintSignInLink(setting, path string) {
	one := s.at[setting]
	if one == nil || path == "" || machine.SocketsOf(s.log) != nil {
		return
	}
	url := one.url()
	if at, ok := one.listener.Addr().(*net.TCPAddr); ok && at.IP.IsUnspecified() {
		url = strings.Replace(url, at.String(), fmt.Sprintf("localhost:%d", at.Port), 1)
	}
	for _, out := range []*os.File{os.Stderr, os.Stdout} {
		if isTerminal(out) {
			_, _ = fmt.Fprintf(out, "Dashboard: %s%s\n", url, path) // Without the link, the token still works.
			return
		}
	}
}

func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}
