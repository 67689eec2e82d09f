package sim

import (
	"context"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/simapi"
)

// front is a Node that answers each call with a tail call to another Node. The oracle does not know
// about fronts: calls on a front must arrive at the other Node, in their order, and once.
type front struct {
	m  *member
	to simapi.Node
}

var _ simapi.Node_Server = (*front)(nil)

// newFront makes a front for to at v. It takes ownership of to.
func (m *member) newFront(v *vat.Vat, to simapi.Node) (simapi.Node, error) {
	m.w.alive.Add(1)
	f := &front{m, to}
	if m.w.plan.native && m.w.oracle.newObject()%2 == 0 {
		return simapi.Node_ServerToClient(f), nil
	}
	c, err := vat.Spawn[simapi.Node](v, simapi.Node_Methods, func() simapi.Node_Server { return f })
	if err != nil {
		f.Shutdown()
	}
	return c, err
}

// Shutdown implements server.Shutdowner.
func (f *front) Shutdown() {
	f.to.Release()
	f.m.w.alive.Add(-1)
}

func (f *front) Note(ctx context.Context, c simapi.Node_note) error {
	return vat.TailCall(ctx, c, f.to, simapi.Node.Note, func(p simapi.Node_note_Params) error {
		p.SetRef(c.Args().Ref())
		p.SetSeq(c.Args().Seq())
		p.SetMood(c.Args().Mood())
		return nil
	})
}

func (f *front) Give(ctx context.Context, c simapi.Node_give) error {
	return vat.TailCall(ctx, c, f.to, simapi.Node.Give, same(c.Args()))
}

func (f *front) Take(ctx context.Context, c simapi.Node_take) error {
	return vat.TailCall(ctx, c, f.to, simapi.Node.Take, same(c.Args()))
}

func (f *front) Slow(ctx context.Context, c simapi.Node_slow) error {
	return vat.TailCall(ctx, c, f.to, simapi.Node.Slow, same(c.Args()))
}

func (f *front) Late(ctx context.Context, c simapi.Node_late) error {
	return vat.TailCall(ctx, c, f.to, simapi.Node.Late, same(c.Args()))
}

func (f *front) Pass(ctx context.Context, c simapi.Node_pass) error {
	return vat.TailCall(ctx, c, f.to, simapi.Node.Pass, same(c.Args()))
}

func (f *front) Front(ctx context.Context, c simapi.Node_front) error {
	return vat.TailCall(ctx, c, f.to, simapi.Node.Front, same(c.Args()))
}

func (f *front) Make(ctx context.Context, c simapi.Node_make) error {
	return vat.TailCall(ctx, c, f.to, simapi.Node.Make, nil)
}

func same(from simapi.Reference) func(simapi.Reference) error {
	return func(p simapi.Reference) error {
		p.SetHeight(from.Height())
		return p.SetNode(from.Node().AddRef())
	}
}
