package transport

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// refusalLines is how often a message is logged in a minute, at most.
const refusalLines = 10

// A refusalLog logs faults that any stranger can cause. It writes each message at most refusalLines
// times a minute, so that they cannot fill the disk, and says in the next line how many it left out.
type refusalLog struct {
	logger *slog.Logger

	limits sync.Map // a *syncutil.LogLimit for each message
}

// log logs msg, which must be a constant.
func (l *refusalLog) log(level slog.Level, msg string, args ...any) {
	ctx := context.Background()
	if !l.logger.Enabled(ctx, level) {
		return
	}
	limit, _ := l.limits.LoadOrStore(msg, new(syncutil.LogLimit))
	if args, ok := limit.(*syncutil.LogLimit).Allow(refusalLines, time.Minute, args...); ok {
		syncutil.CutLong(l.logger).Log(ctx, level, msg, args...)
	}
}
