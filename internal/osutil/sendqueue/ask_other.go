//go:build !linux

package sendqueue

import "time"

func ask(int) (bytes int, stalled time.Duration) { return 0, 0 }
