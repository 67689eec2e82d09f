package indexapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

const maxRemembered = 1_000_000 // objects that a query keeps from repeating; beyond: one whose keys change may appear again

// A loop is a running query. Each page is a new snapshot, in which the caller's own writes may have put rows ahead of the
// loop. So it skips an object that has had all of its rows, and it doesn't follow a growing range forever.
type loop struct {
	Query
	bounds
	fetch Fetch

	rowsLeft   map[[idBytes]byte]uint16 // by object: how many of the keys that it had at its first row are still to come
	hasSkipped bool

	end  string // the last position in the range, when the loop last looked
	ends int    // how often it has looked
}

// maxEnds is how often a loop looks up the end of its range. The second time includes the objects that others have moved
// there before the loop could visit them, as in an index by the time of the last change.
const maxEnds = 2

func (l *loop) read(ctx context.Context, isDescending bool, limit int) (storeapi.IndexPage, error) {
	page, err := l.fetch(ctx, storeapi.IndexRequest{
		Kind: l.Kind, Index: l.Index, Version: l.Version, From: []byte(l.from), To: []byte(l.to), Descending: isDescending, Limit: uint16(limit),
	})
	return page, cmp.Or(err, l.checkTypes(string(page.Sample)))
}

// nextPage returns the page after the visited rows, of which count were new. Its HasMore says whether the loop goes on.
func (l *loop) nextPage(ctx context.Context, count int) (storeapi.IndexPage, error) {
	limit := PageRows
	if l.Limit > 0 && !l.hasSkipped {
		limit = min(limit, l.Limit-count)
	}
	page, err := l.read(ctx, l.Descending, limit)
	if err != nil || !page.HasMore || l.Limit > 0 || len(page.Rows) == 0 {
		return page, err
	}
	last := string(page.Rows[len(page.Rows)-1].Position)
	if l.ends > 0 && (l.Descending && last > l.end || !l.Descending && last < l.end) {
		return page, nil
	}
	if l.ends == maxEnds {
		page.HasMore = false
		return page, nil
	}
	reverse, err := l.read(ctx, !l.Descending, 1)
	l.end, l.ends = last, l.ends+1
	if len(reverse.Rows) > 0 {
		l.end = string(reverse.Rows[0].Position)
	}
	return page, err
}

// visit moves the loop past a row, and reports whether the caller should get it. It checks that this program's function
// agrees with the one that wrote the row.
func (l *loop) visit(row storeapi.IndexRow, hasMore bool) (isNew bool, _ error) {
	position := string(row.Position)
	id := IDOf(position)
	l.skip(position, l.Descending)
	if len(row.Key) == 0 || len(id) < idBytes {
		return false, fmt.Errorf("%w: the entry of object %s is damaged", Unindexed, storeapi.ObjectName(id))
	}
	if l.Keys == nil {
		return true, nil
	}
	object := [idBytes]byte([]byte(id))
	left, isKnown := l.rowsLeft[object]
	if isKnown && left == 0 {
		l.hasSkipped = true
		return false, nil
	}
	keys, _ := l.Keys(row.Recipe) // A failure is a disagreement, too.
	if !slices.Contains(keys, position[:max(0, len(position)-idBytes-1)]) {
		return false, fmt.Errorf("it has a key for %q that its function doesn't return: "+
			"raise its version when you change the function, which must depend only on the state", l.Kind+"/"+string(row.Key))
	}
	switch {
	case isKnown:
		l.rowsLeft[object] = left - 1
	case hasMore && len(l.rowsLeft) < maxRemembered:
		if l.rowsLeft == nil {
			l.rowsLeft = map[[idBytes]byte]uint16{}
		}
		l.rowsLeft[object] = l.countAhead(keys, id)
	}
	return true, nil
}

// countAhead returns how many rows of an object with the given keys are in the rest of the range.
func (l *loop) countAhead(keys []string, id string) (count uint16) {
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if position := Position(key, id); position >= l.from && position < l.to {
			count++
		}
	}
	return count
}
