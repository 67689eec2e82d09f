package index

import (
	"context"

	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A page ends after lease.PageSize objects, or when it has this many rows or bytes of state.
const (
	pageRows  = 2048
	pageBytes = 4 << 20
)

// A page has the stored and the wanted rows of consecutive objects, by their IDs.
type page struct {
	have, want map[string]rows // want is nil for a damaged object
	last       string          // the greatest ID that the page covers; "" if it reaches the end of the shard
}

func (p *page) covers(id string) bool { return p.last == "" || id <= p.last }

// repairPage makes the rows of the objects after an ID agree with their states, and removes their rows from the index
// drop, if any. It returns the ID after which the next page begins, or "" at the end. The caller holds working.
//
// Objects keep writing while the page is read, which may give a torn view of them. But such a write sets the object's
// rows itself, so the page leaves the object out.
func (s *Shard) repairPage(ctx context.Context, after, drop string) (next string, err error) {
	written := map[string]*commit.Write{}
	s.trackWrites(written)
	defer s.trackWrites(nil)
	_ = s.commit(nil) // waits for the writes that were queued before, whatever their outcome

	p := &page{have: map[string]rows{}, want: map[string]rows{}}
	if err := s.readObjects(ctx, p, after); err != nil {
		return "", err
	}
	if err := s.readLists(ctx, p, after, drop); err != nil {
		return "", err
	}

	s.writing.Lock()
	defer s.writing.Unlock()
	var entries []database.Entry
	for id, w := range written {
		if id <= after || !p.covers(id) {
			continue
		}
		if err := w.Wait(); err != nil {
			return "", err
		}
		delete(p.want, id)
	}
	for id, want := range p.want {
		if want == nil || !p.covers(id) {
			continue
		}
		changes, err := s.keeper.changes(id, p.have[id], want)
		if err != nil {
			return "", err
		}
		entries = append(entries, changes...)
	}
	if len(entries) == 0 {
		return p.last, nil
	}
	for _, e := range entries {
		if name := s.keeper.Kind.IndexOf(e.Key); s.inherited[name] {
			s.keeper.distrust(name)
		}
	}
	s.repairs++
	return p.last, s.commit(entries)
}

func (s *Shard) trackWrites(in map[string]*commit.Write) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.written = in
}

// commit writes entries after the shard's queued writes.
func (s *Shard) commit(entries []database.Entry) error {
	w := &commit.Write{Entries: entries}
	s.queue.Add(w)
	return w.Wait()
}

// readObjects sets p.want and p.last.
func (s *Shard) readObjects(ctx context.Context, p *page, after string) error {
	k, objects, count, size := s.keeper, 0, 0, 0
	for e, err := range s.lease.Range(ctx, storage.Objects, storage.Objects+after) {
		if err != nil && !storage.IsDamaged(err) {
			return err
		}
		id := e.Key[len(storage.Objects):]
		var o *storage.Object
		if err == nil {
			o, err = storage.ReadObject(id, e.Value)
		}
		if err != nil { // Its kind is unknown. If it has rows, it keeps them, and queries report it.
			storage.LogDamaged(k.Log, id, err)
			p.want[id] = nil
		} else if o.Kind == string(k.Kind) && !o.IsImplicit {
			p.want[id], _ = k.rowsOf(id, o.Key, o.Recipe) // Queries report a failure.
		}
		objects, count, size = objects+1, count+len(p.want[id]), size+len(e.Value)
		if objects == lease.PageSize || count >= pageRows || size >= pageBytes {
			p.last = id
			break
		}
	}
	k.sampled.Add(int64(objects))
	return nil
}

// readLists sets p.have, and completes p.want. It may shorten the page.
func (s *Shard) readLists(ctx context.Context, p *page, after, drop string) error {
	k, lists, count := s.keeper, s.keeper.Kind.Lists(), 0
	for e, err := range s.lease.Range(ctx, lists+string([]byte{byte(s.number)}), lists+after) {
		if err != nil && !storage.IsDamaged(err) {
			return err
		}
		id := e.Key[len(lists):]
		if !p.covers(id) {
			break
		}
		if p.have[id], err = s.decodeList(ctx, id, e.Value, err); err != nil {
			return err
		}
		if want, exists := p.want[id]; !exists {
			p.want[id] = rows{}
		} else if want != nil {
			for key := range p.have[id] { // The shard's next owner may declare other indexes, as in a rolling upgrade.
				if name := k.Kind.IndexOf(key); name != "" && name != drop && !k.declares(name) {
					want[key] = ""
				}
			}
		}
		count += len(p.have[id])
		if id == p.last || count >= pageRows {
			p.last = id
			break
		}
	}
	return nil
}
