package session

import (
	"testing"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

type nothing struct{}

func (nothing) CapAt(rpc.Path) int { return rpc.NotACap }

// A pair is two vats with one session, without a network between them.
type pair struct {
	at    [2]*Session
	work  *Work
	spare []rpc.Message
}

// flow delivers messages, runs methods, and returns how many local calls have returned.
func (p *pair) flow() (returned int) {
	for again := true; again; {
		again = false
		for i, s := range p.at {
			p.work.Clear()
			p.work = s.vat.TakeWork(p.work)
			for _, c := range p.work.Calls {
				again = true
				s.vat.Turn(func() { c.Results.Return(nothing{}, 0, nil) })
			}
			for _, o := range p.work.Returned {
				returned++
				s.vat.Turn(o.Forget)
			}
			p.spare = s.Take(p.spare)
			for k := range p.spare {
				again = true
				p.at[1-i].Receive(&p.spare[k])
			}
		}
	}
	return returned
}

// BenchmarkCall measures what a plain call costs both vats together, without encoding and network.
func BenchmarkCall(b *testing.B) {
	p := &pair{work: new(Work)}
	for i, name := range []rpc.VatID{"a", "b"} {
		var v *Core
		var o *Object
		v = New(Config{ID: name, Bootstrap: func(rpc.VatID) graph.Destination { return o.Hold() }})
		o = v.NewObject(nil)
		p.at[i] = v.Session([]rpc.VatID{"b", "a"}[i])
	}
	for _, s := range p.at {
		s.Open(AllFeatures)
	}
	d := p.at[0].Bootstrap()
	p.flow()
	b.ReportAllocs()
	for b.Loop() {
		v := p.at[0].vat
		v.Turn(func() { d.Put(&Call{Content: nothing{}, Results: v.NewResponse(p)}) })
		if n := p.flow(); n != 1 {
			b.Fatalf("%d calls have returned, want 1", n)
		}
	}
}
