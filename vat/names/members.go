package names

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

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

// memberAttempts is how often [Members] tries while members join or leave.
const memberAttempts = 3

// Members returns a group's active members, sorted by node name. If none is alive, it returns the standby that has taken
// over. A name that isn't a group has one member. Like [Lookup], it fails if there is none.
//
// If a member takes over half a second, Members returns the others together with an error of the type disconnected,
// which names it. It does the same if a live node has never told its names to the directory's node. A caller that needs
// only some member can ignore the error unless the list is empty. A node that the cluster takes for failed isn't a member.
//
// The references don't reconnect: each breaks when its node stops. capnpc-go clients must be released, even after an
// error.
func Members[C ref.Kind](ctx context.Context, directory Directory, name string) ([]Member[C], error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	d, release := directory.borrow()
	defer release()
	found, err := findMembers(ctx, d, name)
	var members []Member[C]
	for _, m := range found {
		members = append(members, Member[C]{m.Record, engine.As[C](nil, engine.RefIn(m.Object))})
	}
	slices.SortFunc(members, func(a, b Member[C]) int { return cmp.Compare(a.HolderName, b.HolderName) })
	return members, err
}

// findMembers returns the members that answer, and an error if there may be others.
func findMembers(ctx context.Context, d directoryapi.Directory, name string) ([]Member[ref.Ref], error) {
	active, unheard, err := listActive(ctx, d, name)
	if err != nil {
		return nil, err
	}
	for attempt := 1; ; attempt++ {
		found, err := lookupTurns(ctx, d, name, len(active))
		if len(found) == 0 {
			return nil, err
		}
		missing := slices.Clone(unheard)
		for _, r := range active {
			if !hasMember(found, r) {
				missing = append(missing, cmp.Or(r.HolderName, r.Holder.Short()))
			}
		}
		if len(missing) == 0 {
			return found, nil
		}
		if attempt < memberAttempts && len(missing) > len(unheard) {
			now, stillUnheard, err := listActive(ctx, d, name)
			if err == nil && !slices.Equal(now, active) {
				for _, m := range found {
					m.Object.Release()
				}
				active, unheard = now, stillUnheard
				continue
			}
		}
		return found, disconnected("the list of the members of %q is partial: no answer from %s", name, strings.Join(missing, ", "))
	}
}

func hasMember(members []Member[ref.Ref], r Record) bool {
	return slices.ContainsFunc(members, func(m Member[ref.Ref]) bool { return m.Holder == r.Holder })
}

// lookupTurns looks a name up once for each of count members, and returns the distinct results and the first error.
func lookupTurns(ctx context.Context, d directoryapi.Directory, name string, count int) (members []Member[ref.Ref], _ error) {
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
	err := lookups.Wait()
	for _, m := range found {
		if m.Object.IsValid() && !hasMember(members, m.Record) {
			members = append(members, m)
		} else {
			m.Object.Release()
		}
	}
	return members, err
}

// listActive returns a group's live and active members, and the nodes that may be members, too.
func listActive(ctx context.Context, d directoryapi.Directory, name string) (active []Record, unheard []string, err error) {
	for after := name[:len(name)-1]; after < name; {
		var entries []directoryapi.Entry
		var more bool
		if entries, more, unheard, err = d.List(ctx, after); err != nil {
			return nil, nil, err
		}
		for _, e := range entries {
			if r := recordOf(e); r.Name == name && r.State == Live && r.Role == Active {
				active = append(active, r)
			}
			after = e.Name
		}
		if !more || len(entries) == 0 {
			break
		}
	}
	return active, unheard, nil
}
