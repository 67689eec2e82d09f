package messages

import (
	"cmp"
	"slices"

	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
)

// Status returns the dashboard's fields for messages. It reads only memory.
func (c *Courier) Status() (status insightapi.ObjectStatus) {
	status.IsPartial = c.unloaded.IsBusy()
	now := c.Clock.Now().UnixNano()
	c.mu.Lock()
	defer c.mu.Unlock()
	var oldest []*pair
	for o := range c.outboxes {
		status.Undelivered += uint64(o.undeliveredLocked())
		for _, p := range o.pairs {
			if !p.isStuck(now) {
				continue
			}
			at, _ := slices.BinarySearchFunc(oldest, p, func(a, b *pair) int {
				return cmp.Or(cmp.Compare(a.messages[0].sent, b.messages[0].sent), cmp.Compare(a.from.Key, b.from.Key), cmp.Compare(a.to.Key, b.to.Key))
			})
			oldest = slices.Insert(oldest, at, p)
			oldest = oldest[:min(len(oldest), insightapi.MaxStuck)]
		}
	}
	for _, p := range oldest {
		first := p.messages[0]
		status.Messages = append(status.Messages, insightapi.StuckWork{
			Object: []byte(p.from.Kind + "/" + p.from.Key), Receiver: []byte(p.to.Kind + "/" + p.to.Key), Name: []byte(first.method.Value()),
			Since: first.sent, Age: now - first.sent, IsRunning: p.state == running, Queued: uint32(len(p.messages)),
			Failures: uint32(cmp.Or(p.setback, &setback{}).failures), LastError: p.lastError(),
		})
	}
	return status
}
