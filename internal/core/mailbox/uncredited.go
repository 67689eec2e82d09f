package mailbox

// This file admits the stream items of two-party peers. Their window counts bytes, and a few MiB hold far more small items than
// the default count allows. So beyond that count, only their memory limits them.

// ItemBytes is roughly the memory that an Uncredited entry takes in addition to its parameters.
const ItemBytes = 1280

// CountItems makes the limit's count apply to Uncredited entries, too. Call it before the mailbox is used.
func (m *Mailbox) CountItems() { m.countsItems = true }

// checkItem returns an error if there is no room for an Uncredited entry. It runs under the mailbox's lock.
func (m *Mailbox) checkItem(n Amount) error {
	limit, count, bytes := m.Limit(), m.items.Count+n.Count, m.items.Bytes+n.Bytes
	switch {
	case count <= limit.Count && bytes <= limit.Bytes:
		return nil
	case count <= limit.Count || m.countsItems:
		return &Refusal{m.items, limit}
	case bytes+count*ItemBytes > limit.Bytes:
		return &Refusal{Amount{m.items.Count, m.items.Bytes + m.items.Count*ItemBytes}, Amount{Bytes: limit.Bytes}}
	}
	return nil
}
