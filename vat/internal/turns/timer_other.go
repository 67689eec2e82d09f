//go:build !linux || (!amd64 && !arm64) || plainsockets || race

package turns

import (
	"sync/atomic"
	"time"
)

const hasKernelTimers = false

type kernelTimer struct{}

func newKernelTimer(*atomic.Int64, func()) *kernelTimer { return nil }
func (*kernelTimer) set(time.Duration) bool             { return false }
func (*kernelTimer) close()                             {}
