package names

import (
	"context"
	"log/slog"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// A name that is not found is logged twice. The first line is only information, because a host may take that long to restart.
const (
	logAfter  = 2 * time.Second
	warnAfter = 30 * time.Second
)

// logMissing logs that the name has not been found for some time, and why.
func (f *finder) logMissing(why error, waited time.Duration) {
	level := slog.LevelInfo
	if waited >= warnAfter {
		level = slog.LevelWarn
	}
	if waited < logAfter || f.isLogged && f.level == level {
		return
	}
	f.isLogged, f.level = true, level
	message, attrs := "name not found, calls are waiting", []any{"name", f.name, "err", why}
	if f.isForLink() {
		message, attrs = "cannot reach a node that serves a link's object, calls are waiting", attrs[2:]
	}
	syncutil.CutLong(f.vat.Logger()).Log(context.Background(), level, message, attrs...)
}

// isForLink reports whether the name is an internal one, through which package saved restores links.
func (f *finder) isForLink() bool { return f.name == storeapi.GrantsName || storeapi.IsStore(f.name) }

// logFound logs where the name was found, if the log says that it was missing.
func (f *finder) logFound(node string) {
	if f.isLogged && f.isForLink() {
		f.vat.Logger().Info("reached a link's object", "node", node)
	} else if f.isLogged {
		f.vat.Logger().Info("name found", "name", f.name, "node", node)
	}
	f.isLogged = false
}
