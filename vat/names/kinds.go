package names

import (
	"maps"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
)

// recentKinds records when another member's record for a kind of durable objects last changed, by name. A node that restarts has no
// such record until it serves the kind again, so the table alone can't tell that kind from a mistyped one.
//
// Entries count for Hold, and there are at most MaxNames. Registry.mu guards them.
type recentKinds map[string]time.Time

// note records the kinds among the changed names.
func (k recentKinds) note(changed ...string) {
	if len(k) >= MaxNames {
		maps.DeleteFunc(k, func(name string, _ time.Time) bool { return !k.has(name) })
	}
	for _, name := range changed {
		if strings.HasPrefix(name, storeapi.GroupName("")) && (len(k) < MaxNames || k.has(name)) {
			k[name] = time.Now()
		}
	}
}

func (k recentKinds) has(name string) bool {
	changed, ok := k[name]
	return ok && time.Since(changed) < Hold
}

// missing is like noSuchName, and marks the error for a kind whose nodes may only be restarting.
func (r *Registry) missing(name string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.kinds.has(name) {
		return errcode.WithDetail(noSuchName(name), storeapi.WasServedID, nil)
	}
	return noSuchName(name)
}
