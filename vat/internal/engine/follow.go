package engine

import (
	"strings"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A deadlock probe goes from vat to vat as a call of vatnet.Deadlocks.follow: see deadlock.go.

var (
	followParams  = capnp.ObjectSize{DataSize: 24}
	followResults = capnp.ObjectSize{DataSize: 8, PointerCount: 1}
)

const maxStepBytes = 256 // bytes in a remote method's name in a deadlock error; beyond: it is truncated

// A hop is a probe that was sent to a peer. It implements Caller.
type hop struct {
	session.LocalCall
	e      *Engine
	result chan *cycle
	isOver bool // belongs to the loop
}

// sendProbe sends p after a call, in the turn that has found the call at a peer. It may return nil.
func (e *Engine) sendProbe(p probe, at session.Place) *hop {
	content, root, err := wire.NewContent(followParams)
	if err != nil {
		return nil
	}
	params := vatnet.Deadlocks_follow_Params(root)
	params.SetProbe(p.id)
	params.SetRank(p.rank)
	params.SetDepth(p.depth)
	h := &hop{e: e, result: make(chan *cycle, 1)}
	e.Core.Begin(&h.LocalCall, h)
	h.Method, h.Content, h.Size = rpc.Method{Interface: vatnet.Deadlocks_TypeID}, content, content.Size()
	at.Follow(&h.Call)
	return h
}

func (h *hop) await() *cycle {
	timeout := time.NewTimer(probeTimeout)
	defer timeout.Stop()
	select {
	case found := <-h.result:
		return found
	case <-timeout.C:
		h.e.Loop.Do(turns.Func(func() { h.end(nil) }))
		return nil
	}
}

func (h *hop) Returned() turns.Task {
	var found *cycle
	if content, ok := h.Results.Content().(*wire.Content); ok && h.Results.Failure() == nil {
		root, _ := content.Message().Root() // Unreadable results have no cycle.
		found = readCycle(vatnet.Deadlocks_follow_Results(root.Struct()))
	}
	h.end(found)
	return nil
}

func (h *hop) Fail(error) { h.end(nil) }

func (h *hop) end(found *cycle) {
	if !h.isOver {
		h.isOver = true
		h.Results.Forget()
		h.result <- found
	}
}

func readCycle(results vatnet.Deadlocks_follow_Results) *cycle {
	if !results.IsCycle() {
		return nil
	}
	found := &cycle{victim: results.Victim()}
	steps, _ := results.Steps()
	for i := range min(steps.Len(), maxSteps+1) {
		step, _ := steps.At(i)
		found.steps = append(found.steps, strings.ToValidUTF8(step[:min(len(step), maxStepBytes)], ""))
	}
	return found
}

// Follow answers the probe of a peer, which asks about the call of r. It implements session.Config.Follow.
func (e *Engine) Follow(call *session.Call, r *session.Response) {
	var params vatnet.Deadlocks_follow_Params
	if content, ok := call.Content.(*wire.Content); ok {
		root, _ := content.Message().Root() // Without parameters, the probe has the lowest rank.
		params = vatnet.Deadlocks_follow_Params(root.Struct())
	}
	p := probe{id: params.Probe(), rank: params.Rank(), depth: min(params.Depth(), maxCycle)}
	answer, showsNames := call.Results, e.Describe != nil && e.IsTrusted(call.From)
	isStarted := e.detector.branch(func() {
		found := e.followCall(p, func() place { return placeOf(r) })
		if found != nil && !showsNames && len(found.steps) > 0 {
			found.steps = []string{"(details withheld)"}
		}
		e.Loop.Do(turns.Func(func() { returnCycle(answer, found) }))
	})
	if !isStarted {
		returnCycle(answer, nil)
	}
}

// returnCycle answers a probe, in a turn. found may be nil.
func returnCycle(answer *session.Response, found *cycle) {
	if found == nil {
		answer.Return(nil, 0, nil)
		return
	}
	content, root, err := wire.NewContent(followResults)
	if err != nil {
		answer.Fail(err)
		return
	}
	results := vatnet.Deadlocks_follow_Results(root)
	results.SetIsCycle(true)
	results.SetVictim(found.victim)
	if steps, err := results.NewSteps(int32(len(found.steps))); err == nil {
		for i, step := range found.steps {
			_ = steps.Set(i, step) // The deadlock is broken without the name, too.
		}
	}
	answer.Return(content, content.Size(), nil)
}
