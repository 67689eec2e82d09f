package archive

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"strings"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/ref"
)

// A renamer gives objects by key another kind. That changes their ids, and so their slots.
type renamer struct {
	names map[string]string
	last  map[string]*[database.Slots]int64 // the number of the last event in each slot, by new name
}

// rename returns the row for an item of a renamed kind, unless it has none.
func (n *renamer) rename(it item) (r database.Row, isKept bool, err error) {
	kind := n.names[it.kind]
	if it.idOffset == 0 {
		return n.renumber(kind, it.Row)
	}
	oldID, id := idAt(it.Key, it.idOffset), storeapi.KeyID(kind, it.key)
	r.Part, r.Key, r.Value = storeapi.SlotOf(id), it.Key[:it.idOffset]+id+it.Key[it.idOffset+idBytes:], it.Value
	if o := objectIn(it.Row); o != nil && o.Kind != "" { // An object that is being removed has no kind.
		o.Kind = kind
		r.Entry, err = storage.ObjectEntry(id, o.Object)
	} else if it.Key[:1] == diskkey.ReceiptQueue || it.Key[:1] == diskkey.UnfinishedRemovals {
		r.Value = []byte(kind + "/" + it.key)
	} else if it.Key[:1] != diskkey.OwnEntries {
		r.Value = replaceID(r.Value, oldID, id)
	}
	return r, true, err
}

// checkMessage returns an error if a row is a message from or to a renamed kind. Deduplication depends on the shards of
// both ends, so the message could take effect twice.
func (n *renamer) checkMessage(r database.Row) error {
	var m storeapi.Message
	if len(n.names) == 0 || r.Key[:1] != diskkey.Outbox || !strings.Contains(r.Key, "/") || ref.Unmarshal(r.Value, &m) != nil {
		return nil
	}
	if n.names[feedOf(r)] == "" && n.names[m.Kind] == "" {
		return nil
	}
	return fmt.Errorf(`the export has an undelivered message from %.100q to %.100q, so neither kind can be renamed: `+
		`let the nodes deliver all messages, or drop them (see "vatnode saved messages"), and export again`, feedOf(r)+"/"+m.Sender, m.Kind+"/"+m.Key)
}

// checkGrants returns an error if an object of a renamed kind has a grant. Its link names the kind, so it would stop working.
func (n *renamer) checkGrants(ctx context.Context, file io.ReaderAt) error {
	if len(n.names) == 0 {
		return nil
	}
	return walk(ctx, file, func(it item) error {
		if n.names[it.kind] == "" || it.idOffset != idDirect || it.Key[:1] != diskkey.OwnEntries {
			return nil
		}
		if row, isGrant := indexapi.ParseGrantEntry(it.Key[idDirect+idBytes:]); !isGrant || row != row.Root() {
			return nil
		}
		return fmt.Errorf(`the object %.100q has a grant, whose link names the kind, so the kind can't be renamed: `+
			`revoke all of its grants (see "vatnode saved list KIND/KEY"), and export again`, it.kind+"/"+it.key)
	})
}

// replaceID changes the keys of other entries in a value. Ids have a fixed size, so a message stays valid.
func replaceID(value []byte, oldID, id string) []byte {
	return append([]byte{}, bytes.ReplaceAll(value, []byte(oldID), []byte(id))...) // never nil, which would remove the entry
}

// renumber appends an event to the feed of its object's new slot. Each object's events keep their order.
func (n *renamer) renumber(kind string, old database.Row) (r database.Row, isKept bool, err error) {
	var e storeapi.Event
	if old.Key[:1] != diskkey.Events || ref.Unmarshal(old.Value, &e) != nil || e.Key == "" { // bookkeeping, or a removed event
		return old, false, nil
	}
	if n.last == nil {
		n.last = map[string]*[database.Slots]int64{}
	}
	if n.last[kind] == nil {
		n.last[kind] = new([database.Slots]int64)
	}
	r.Part = storeapi.SlotOf(storeapi.KeyID(kind, e.Key))
	n.last[kind][r.Part]++
	e.Number = n.last[kind][r.Part]
	r.Key = string(binary.BigEndian.AppendUint64([]byte(diskkey.Events+kind+"/"), uint64(e.Number)))
	r.Value, err = ref.Marshal(&e)
	return r, true, err
}

// endFeeds writes the bounds of the new feeds.
func (n *renamer) endFeeds(ctx context.Context, b *batch) error {
	for kind, numbers := range n.last {
		for slot, last := range numbers {
			value, err := ref.Marshal(&storeapi.Bounds{Last: last})
			if err == nil && last > 0 {
				err = b.add(ctx, database.Row{Part: slot, Entry: database.Entry{Key: diskkey.FeedBounds + kind, Value: value}})
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// renameStored returns the new row for an object of the saved references that has a renamed kind, or leads to one.
func (n *renamer) renameStored(old database.Row) (r database.Row, isRenamed bool, err error) {
	if old.Key[:1] != diskkey.Objects && old.Key[:1] != diskkey.RemovedObjects || len(old.Key) != 1+idBytes {
		return old, false, nil
	}
	var o, target storeapi.Object
	if ref.Unmarshal(old.Value, &o) != nil {
		return old, false, nil
	}
	r = old
	switch {
	case n.names[o.Kind] != "":
		o.Kind = n.names[o.Kind]
	case o.Kind == linkKind && ref.Unmarshal(o.Recipe, &target) == nil && n.names[target.Kind] != "":
		target.Kind = n.names[target.Kind]
		r.Key = old.Key[:1] + storeapi.KeyID(target.Kind, target.Key)
		if o.Recipe, err = ref.Marshal(&target); err != nil {
			return old, false, err
		}
	default:
		return old, false, nil
	}
	r.Value, err = ref.Marshal(&o)
	return r, true, err
}
