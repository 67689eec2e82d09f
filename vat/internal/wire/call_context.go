package wire

import (
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// The CallContext of vatnet.capnp.

// caller reads or writes the CallContext of a Call. The Payload has an additional pointer for it, after
// those of rpc.capnp.
func (x *coder) caller(m *rpc.Message) {
	const at = 2
	if !x.writes && (!x.LevelOne || x.ReadsCaller) && x.field(x.payloadOf, at).pointer != 0 {
		m.Caller = &rpc.CallContext{}
	}
	c := m.Caller
	if c == nil {
		return
	}
	pointers := 1
	if c.Originator != nil {
		pointers = 2
	}
	o, timeout := x.child(x.payloadOf, at, callerWords(c), pointers), uint64(0)
	if !c.Deadline.IsZero() {
		timeout = uint64(max(c.Deadline.Sub(x.now()), 1))
	}
	x.uint64(o, 0, &timeout)
	if d := time.Duration(timeout); !x.writes && d > 0 { // otherwise there is no deadline, or it never passes
		c.Deadline = x.now().Add(d)
	}
	x.uint32(o, 8, &c.Stream)
	x.bool(o, 96, &c.IsStreaming, false)
	x.bool(o, 99, &c.ContinuesStream, false)
	if c.Behind != 0 || !x.writes {
		x.uint32(o, 32, &c.Behind)
	}
	if c.Token != nil || !x.writes {
		x.token(o, &c.Token)
	}
	if c.Account != 0 || c.IsUncredited || !x.writes {
		x.account(o, c)
	}
	if c.Permit != nil || !x.writes {
		x.permit(o, &c.Permit)
	}
	size := 0
	each(x, o, 0, &c.Metadata, layout{}, 2*rpc.MaxMetadataPairs, "texts of metadata", func(o object, text *string) {
		x.text(o, 0, text)
		if size += len(*text); size > rpc.MaxMetadataBytes {
			refuse("metadata of more than %d bytes", rpc.MaxMetadataBytes)
		}
	})
	if len(c.Metadata)%2 != 0 {
		refuse("metadata has a key without a value")
	}
	if len(c.Metadata) > 0 {
		if b := x.data(o, 13); x.writes {
			b[0] = c.Implicit
		} else {
			c.Implicit = min(b[0], uint8(len(c.Metadata)/2))
		}
	}
	if c.Originator != nil || !x.writes && x.field(o, 1).pointer != 0 {
		x.originator(x.child(o, 1, 1, 2), made(x, &c.Originator))
	}
}

// callerWords returns the smallest data section that has the fields of c.
func callerWords(c *rpc.CallContext) int {
	switch {
	case c.Permit != nil:
		return 8
	case c.Behind != 0:
		return 5
	case c.Account != 0 || c.IsUncredited:
		return 4
	case c.Token != nil:
		return 3
	}
	return 2
}

// uncreditedAccount stands for CallContext.IsUncredited. Stream items need no account, so vats that don't know this value ignore it.
const uncreditedAccount = 1

// account reads or writes the account in a CallContext.
func (x *coder) account(o object, c *rpc.CallContext) {
	account := uint64(c.Account)
	if c.IsUncredited {
		account = uncreditedAccount
	}
	x.uint64(o, 24, &account)
	switch {
	case x.writes:
	case account == uncreditedAccount && c.IsStreaming && c.Stream != 0:
		c.IsUncredited = true
	default:
		c.Account = rpc.Account(account)
	}
}

// token reads or writes the drain token in a CallContext.
func (x *coder) token(o object, token **rpc.Token) {
	var left uint64
	var isIncidental, isCallback bool
	if t := *token; t != nil {
		left, isIncidental, isCallback = uint64(max(t.Expires.Sub(x.now()), 1)), t.IsIncidental, t.IsCallback
	}
	x.uint64(o, 16, &left)
	x.bool(o, 97, &isIncidental, false)
	x.bool(o, 98, &isCallback, false)
	if d := time.Duration(left); !x.writes && d > 0 {
		*token = &rpc.Token{Expires: x.now().Add(d), IsIncidental: isIncidental, IsCallback: isCallback}
	}
}

// permit reads or writes the permit in a CallContext.
func (x *coder) permit(o object, permit **rpc.Permit) {
	var id, end, term uint64
	if p := *permit; p != nil {
		id, end, term = p.ID, uint64(p.End), p.Term
	}
	x.uint64(o, 40, &id)
	x.uint64(o, 48, &end)
	x.uint64(o, 56, &term)
	if !x.writes && id != 0 {
		*permit = &rpc.Permit{ID: id, Term: term, End: time.Duration(end)}
	}
}

func (x *coder) originator(o object, by *rpc.Originator) {
	x.bool(o, 0, &by.IsProxy, false)
	if by.ID != "" || !x.writes && x.field(o, 0).pointer != 0 {
		x.vatID(o, 0, &by.ID, "originator")
		x.text(o, 1, &by.Name)
	}
	if len(by.Name) > transport.MaxNameBytes {
		refuse("originator: a name of more than %d bytes", transport.MaxNameBytes)
	}
}
