package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/rivals"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// This file implements rivals.Guard. It settles a kind that two nodes serve from their files, or one from a file and one from a
// shared database.
//
// The node that has lost the kind's name, or that is about to serve the kind, contests it at the holder. A file without objects then
// yields. Otherwise the kind is contested, which outlasts restarts: its calls fail until the other node has stopped, and an operator
// has run forget-owner. Meanwhile both nodes publish the name for a group, so that callers get that error, and the command doesn't
// take either for the owner.

func errContested(kind, node string) error {
	return fmt.Errorf("node %s has objects of it in its file, and has met another node that has some, too. Both stay as they are. "+
		"To choose, stop the node whose objects you give up, and run %s", node, forgetCommand(kind))
}

// Compare implements rivals.RivalServer.
func (f *File) Compare(ctx context.Context) (isShared bool, store string, _ error) {
	_, err := f.Admit(ctx)
	return false, "its own file", err
}

// Contest implements rivals.RivalServer.
func (f *File) Contest(ctx context.Context, kind, lastOwner string) (rivals.Verdict, error) {
	caller, err := f.Admit(ctx)
	if err != nil {
		return 0, err
	}
	if !slices.Contains(f.Kinds, kind) {
		return 0, fmt.Errorf("node %s doesn't serve the kind %.100q", f.Node.Name(), kind)
	}
	vat.Go(ctx)
	ctx = context.WithoutCancel(ctx)
	defer f.SettleSoon()
	verdict, err := f.meet(ctx, kind, caller, lastOwner)
	if err == nil && verdict == rivals.VerdictContested && !f.IsStopping() {
		_, _ = f.publish(ctx, kind, "") // now, so that the caller doesn't see the name missing for a moment; Settle retries
	}
	return verdict, err
}

// meet decides what becomes of this file now that another node has objects of a kind.
func (f *File) meet(ctx context.Context, kind string, other transport.VatID, lastOwner string) (rivals.Verdict, error) {
	f.settling.Lock()
	defer f.settling.Unlock()
	if f.hasYielded {
		return rivals.VerdictYields, nil
	}
	h, err := f.homeOf(ctx, kind)
	if err != nil || h.state == isHere && slices.Contains(h.ids, lastOwner) {
		return rivals.VerdictKeeps, err
	}
	f.Refuse(kind, errContested(kind, f.Node.Name())) // first, so that no write is acknowledged after the file was found empty
	if h.state != contested && len(f.usedKinds(ctx)) == 0 {
		f.yield(ctx, other)
		return rivals.VerdictYields, nil
	}
	if h.state == contested && slices.Contains(h.ids, string(other)) {
		return rivals.VerdictContested, nil
	}
	return rivals.VerdictContested, f.setHome(ctx, kind, f.ownHome(contested, append([]string{string(other)}, h.ids...)))
}

// yield gives all kinds up. The caller holds settling.
func (f *File) yield(ctx context.Context, to transport.VatID) {
	name := cmp.Or(f.Node.Member().NameOf(to), string(to))
	f.Log.Error("another node has the durable objects, and this one's file has none, so it stops serving them", "kinds", f.Kinds, "node", name)
	f.hasYielded = true
	for _, kind := range f.Kinds {
		f.Refuse(kind, fmt.Errorf("node %s is giving way to node %s", f.Node.Name(), name))
		_ = f.Node.Withdraw(ctx, storeapi.GroupName(kind)) // It may have lost the name.
	}
	f.Yield()
}

// Settle implements rivals.Guard.
func (f *File) Settle(ctx context.Context) (isPending bool) {
	for _, kind := range f.Kinds {
		if f.IsStopping() {
			return false
		}
		if own, others := f.Holders(kind); own.State != names.Live && len(others) > 0 {
			f.dispute(ctx, kind, others[0].Holder)
		}
		isServed, _ := f.publish(ctx, kind, "") // After an error, the kind is pending.
		isPending = isPending || !isServed
	}
	return isPending
}

// dispute contests a kind whose name this node has lost.
func (f *File) dispute(ctx context.Context, kind string, holder transport.VatID) {
	before, _ := f.homeOf(ctx, kind) // After an error, meet fails, too.
	if verdict, err := f.meet(ctx, kind, holder, ""); err != nil || verdict != rivals.VerdictContested {
		return
	}
	if verdict, err := f.ContestAt(ctx, holder, kind, ""); err == nil && verdict == rivals.VerdictYields {
		f.settling.Lock()
		defer f.settling.Unlock()
		_ = f.setHome(ctx, kind, before) // After an error, an operator has to choose.
	}
}

// Publish implements rivals.Guard.
func (f *File) Publish(ctx context.Context) error {
	for _, kind := range f.Kinds {
		former, _ := f.Owners.Owner(kind) // Unless it has yielded, only an operator can have let this node take over.
		if former.Owner == f.yielded {
			former.Owner = ""
		}
		if _, err := f.publish(ctx, kind, former.Owner); err != nil {
			return errors.Join(err, f.errIfTwo(ctx, kind))
		}
	}
	return nil
}

// publish brings a kind's name and calls in line with its home. It ends a contest if an operator has chosen. former is the
// owner that this node replaces, or "".
func (f *File) publish(ctx context.Context, kind, former string) (isServed bool, _ error) {
	f.settling.Lock()
	defer f.settling.Unlock()
	h, err := f.homeOf(ctx, kind)
	if err != nil || f.hasYielded {
		return false, err
	}
	own, others := f.Holders(kind)
	owner, _ := f.Owners.Owner(kind)
	if h.state == contested && (len(others) > 0 || !owner.Forgotten) {
		f.Refuse(kind, errContested(kind, f.Node.Name()))
		if own.Role == names.Active {
			return false, nil
		}
		return false, f.republish(ctx, kind, own, vatwork.InGroup())
	}
	if own.State != names.Live || own.Role != names.Sole {
		if err := f.republish(ctx, kind, own); err != nil {
			return false, err
		}
		if !h.isOwn() {
			h.ids = nil
		}
		if former != "" {
			h.ids = append([]string{former}, h.ids...)
		}
		if err := f.setHome(ctx, kind, f.ownHome(isHere, h.ids)); err != nil {
			return false, err
		}
	}
	f.Refuse(kind, nil)
	return true, nil
}

// republish publishes a kind's name in another role than that of own, which may be absent.
func (f *File) republish(ctx context.Context, kind string, own names.Record, options ...vatwork.PublishOption) error {
	if own.State == names.Live {
		if err := f.Node.Withdraw(ctx, storeapi.GroupName(kind)); err != nil {
			return err
		}
	}
	return f.PublishKind(ctx, kind, options...)
}

// errIfTwo is for a node that is about to serve a kind. It returns an error if another node holds the kind's name, unless that yields.
func (f *File) errIfTwo(ctx context.Context, kind string) error {
	_, others := f.Holders(kind)
	if len(others) == 0 {
		return nil
	}
	other := others[0]
	if has, err := f.hasObjects(ctx, kind); err == nil && !has {
		return errors.Join(errOwner(kind, other.HolderName, string(other.Holder)), f.setHome(ctx, kind, home{ownedBy, []string{string(other.Holder)}}))
	}
	h, err := f.homeOf(ctx, kind)
	if err != nil {
		return err
	}
	if !h.isOwn() || len(h.ids) == 0 {
		h = f.ownHome(isHere, nil)
	}
	outcome := "whose objects are in use. To use this node's instead, stop the other one,"
	switch verdict, failure := f.ContestAt(ctx, other.Holder, kind, h.ids[0]); {
	case failure != nil: // It has a shared database, or doesn't answer.
	case verdict == rivals.VerdictYields:
		f.yielded = string(other.Holder)
		return nil
	case verdict == rivals.VerdictKeeps:
		err = f.setHome(ctx, kind, home{isHere, h.ids[:1]})
	default:
		outcome = "so neither serves it. To choose, stop the node whose objects you give up, start the other one,"
		err = f.setHome(ctx, kind, f.ownHome(contested, append([]string{string(other.Holder)}, h.ids...)))
	}
	return errors.Join(fmt.Errorf("saved: two nodes have objects of the kind %q: this one, and %s (%s), %s and run %s. "+
		"Nothing is deleted. To read this node's objects, start it with another Config.Cluster",
		kind, other.HolderName, other.Holder, outcome, forgetCommand(kind)), err)
}
