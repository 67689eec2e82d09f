package names

import (
	"cmp"
	"context"
	"math"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Member is one publication in a group, with its object.
type Member[C ref.Kind] struct {
	Record
	Object C
}

// memberLookups is how many members [Members] asks at a time.
const memberLookups = 16

// Members returns a group's active, responsive members, sorted by node name. If none is alive, it returns the standby
// that has taken over. A name that isn't a group has one member. Like [Lookup], it fails if there is none.
// A member that takes over half a second is left out, and the directory's node logs a warning.
//
// The references don't reconnect: each breaks when its node stops. capnpc-go clients must be released.
func Members[C ref.Kind](ctx context.Context, directory Directory, name string) ([]Member[C], error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	d, release := directory.borrow()
	defer release()
	count, err := countActive(ctx, d, name)
	if err != nil {
		return nil, err
	}

	// A member that does not answer leaves its turn to the next one, which is then found twice.
	found := make([]Member[ref.Ref], min(max(count, 1), math.MaxUint16))
	var lookups errgroup.Group
	lookups.SetLimit(memberLookups)
	for turn := range found {
		lookups.Go(func() error {
			object, host, wait := d.Lookup(ctx, name, false, uint16(turn))
			host.Release() // It is null.
			entry, err := wait()
			if err != nil {
				object.Release()
				return err
			}
			found[turn] = Member[ref.Ref]{recordOf(entry), object}
			return nil
		})
	}
	err = lookups.Wait()

	var members []Member[C]
	for _, m := range found {
		isKnown := slices.ContainsFunc(members, func(x Member[C]) bool { return x.Holder == m.Holder })
		if m.Object.IsValid() && !isKnown {
			members = append(members, Member[C]{m.Record, engine.As[C](nil, engine.RefIn(m.Object))})
		} else {
			m.Object.Release()
		}
	}
	if len(members) == 0 {
		return nil, err
	}
	slices.SortFunc(members, func(a, b Member[C]) int { return cmp.Compare(a.HolderName, b.HolderName) })
	return members, nil
}

// countActive returns how many live and active members a group has.
func countActive(ctx context.Context, d directoryapi.Directory, name string) (count int, err error) {
	for after := name[:len(name)-1]; after < name; {
		entries, more, err := d.List(ctx, after)
		if err != nil {
			return 0, err
		}
		for _, e := range entries {
			if r := recordOf(e); r.Name == name && r.State == Live && r.Role == Active {
				count++
			}
			after = e.Name
		}
		if !more || len(entries) == 0 {
			break
		}
	}
	return count, nil
}
