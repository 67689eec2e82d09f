package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vatwork/vatwork/transport"
)

// Expulsion is a member's decision to ban a vat from the cluster.
type Expulsion struct {
	ID     transport.VatID
	Name   string          // its member name, or "" if unknown
	By     transport.VatID // the member that decided
	At     time.Time       // by that member's clock
	Reason string
}

// Expel makes all members refuse a vat, including members that join later. They return no addresses for it, [Admission]
// refuses it even if it is on the allowlist, and each member calls Config.OnExpelled. The vat needn't be a member. The
// reason is limited to 128 bytes.
//
// Members keep up to 256 expulsions in memory. Use [Node.Decisions] to persist them. An expelled vat still has the
// gossip keys, and can join with a new ID. To keep its owner out, rotate the keys: see [Node.SetKeys].
func (n *Node) Expel(id transport.VatID, reason string) error {
	if err := n.decide(&decision{vat: id, reason: reason}); err != nil {
		return fmt.Errorf("cluster: expel %s: %w", id.Short(), err)
	}
	return nil
}

// Readmit undoes Expel across the cluster.
func (n *Node) Readmit(id transport.VatID) error {
	if err := n.decide(&decision{vat: id, readmitted: true}); err != nil {
		return fmt.Errorf("cluster: readmit %s: %w", id.Short(), err)
	}
	return nil
}

// Expelled returns all expelled vats, newest first.
func (n *Node) Expelled() []Expulsion {
	n.mu.RLock()
	defer n.mu.RUnlock()
	var all []Expulsion
	for id, d := range n.dir.decisions {
		if !d.readmitted {
			all = append(all, Expulsion{
				ID: id, Name: n.dir.nameOf(id), By: d.by, At: time.Unix(0, int64(d.stamp)), Reason: d.reason,
			})
		}
	}
	slices.SortFunc(all, func(a, b Expulsion) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.ID, b.ID)) })
	return all
}

// decide dates, signs and applies a decision of this node.
func (n *Node) decide(d *decision) error {
	if _, err := transport.ParseVatID(string(d.vat)); err != nil {
		return err
	}
	now := time.Now()
	n.mu.RLock()
	former := n.dir.decisions[d.vat]
	n.mu.RUnlock()
	if d.readmitted && (former == nil || former.readmitted) {
		return errors.New("the vat is not expelled")
	}
	d.by, d.stamp = n.id, uint64(now.UnixNano())
	if former != nil {
		d.stamp = max(d.stamp, former.stamp+1)
	}
	d.signature = n.cfg.sign(d.statement())
	return n.apply(d, now)
}

// apply records a decision. If it is new, apply queues an event and gossips the decision.
func (n *Node) apply(d *decision, now time.Time) error {
	n.order.Lock()
	defer n.order.Unlock()
	n.mu.Lock()
	changed, err := n.dir.decide(d, now)
	live, by := n.dir.live(d.vat) != nil, n.displayName(d.by)
	if changed {
		n.notifyLocked()
	}
	n.mu.Unlock()
	if err != nil || !changed {
		return err
	}
	n.broadcast(string(d.vat), message{decisions: []*decision{d}})
	switch {
	case d.vat == n.id && !d.readmitted:
		n.logger.Error("cluster: this vat was expelled", "by", by, "reason", d.reason)
	case d.vat == n.id:
		n.logger.Info("cluster: this vat was readmitted", "by", by)
	case !d.readmitted:
		n.post(event{id: d.vat, state: Expelled, reason: fmt.Sprintf("cluster: expelled by %s: %s", by, d.reason)})
	case live:
		n.post(event{id: d.vat, state: Alive})
	}
	return nil
}

// Decisions returns all known expulsions and readmissions, to pass as Config.Decisions on the next start. It returns
// nil if there are none.
func (n *Node) Decisions() []byte { return n.encodeDecisions(message{}) }

// restore records the decisions of an earlier run. It must be called before the node joins.
func (n *Node) restore(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	m, err := decodeMessage(b)
	if err != nil {
		return &ConfigError{"Decisions", "want what Node.Decisions returned: " + err.Error()}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, d := range m.decisions {
		if err := d.statement().verify(d.by, d.signature); err != nil {
			return &ConfigError{"Decisions", err.Error()}
		}
		// directory.decide is not used here, because it refuses decisions by members that were expelled later,
		// and those that are dated ahead because the clock was set back.
		n.dir.decisions[d.vat] = d
	}
	return nil
}

// Bounds of decisions.
const (
	maxDecisions   = 256            // how many decisions a node remembers, one for each vat
	maxReasonBytes = 128            // so that a decision fits into a gossip packet
	maxClockAhead  = 48 * time.Hour // how far a decision's stamp may be ahead of this node's clock; allows for a wrong time zone
)

// decision is a member's decision to expel a vat or to readmit it. It never changes.
type decision struct {
	vat, by    transport.VatID
	stamp      uint64 // nanoseconds since 1970
	readmitted bool
	reason     string
	signature  []byte
}

func (d *decision) statement() statement {
	var s statement
	s.text("vatwork/expulsion/1", string(d.vat), string(d.by))
	s.number(d.stamp)
	if d.readmitted {
		s = append(s, 1)
	} else {
		s = append(s, 0)
	}
	s.text(d.reason)
	return s
}

// replaces reports whether d overrides other, a decision about the same vat, which may be nil. All members come to
// the same result.
func (d *decision) replaces(other *decision) bool {
	return other == nil || d.stamp > other.stamp || d.stamp == other.stamp && d.by > other.by
}

// check checks everything in d that does not depend on the directory.
func (d *decision) check(now time.Time) error {
	switch {
	case d.by == d.vat:
		return errors.New("a vat cannot expel or readmit itself: ask another member")
	case len(d.reason) > maxReasonBytes:
		return fmt.Errorf("reason of %d bytes, at most %d are allowed", len(d.reason), maxReasonBytes)
	case d.stamp > uint64(now.Add(maxClockAhead).UnixNano()):
		return fmt.Errorf("dated more than %v ahead: compare the clocks", maxClockAhead)
	}
	return d.statement().verify(d.by, d.signature)
}
