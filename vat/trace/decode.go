package trace

import (
	"encoding/hex"
	"errors"
	"fmt"
	"sync"

	"capnproto.org/go/capnp/v3/schemas"
	rpccp "capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// Decoder reads rpc.capnp messages into Lines. It is safe for concurrent use.
type Decoder struct {
	vatName func(transport.VatID) string

	mu      sync.Mutex // guards what follows
	schemas types.Nodes
	known   map[uint64][]types.Method // by interface; bounded by maxInterfaces
}

// NewDecoder returns a decoder. vatName returns the names of vats, and nil means [transport.VatID.Short]. registry
// supplies the names of interfaces and methods. It may be nil, and must not change while the decoder is used.
func NewDecoder(vatName func(transport.VatID) string, registry *schemas.Registry) *Decoder {
	if vatName == nil {
		vatName = transport.VatID.Short
	}
	d := &Decoder{vatName: vatName, known: map[uint64][]types.Method{}}
	if registry != nil {
		d.schemas.Fetch = registry.Find
	}
	return d
}

// codec reads messages as vats do. A capability table of empty structs can have any length, at no cost to
// its sender, so there is a bound.
var codec = wire.Codec{Capabilities: 1 << 14}

// Decode reads msg, which is the root of its frame. The caller has to set T, At, From and To, which are not
// in the message. After an error, the Line has Msg and, if the message has one, ID.
func (d *Decoder) Decode(msg rpccp.Message) (Line, error) {
	l := Line{Msg: msg.Which().String()}
	frame := msg.Message()
	if frame == nil {
		return l, errors.New("trace: there is no message")
	}
	var m rpc.Message
	err := codec.Peek(frame, &m)
	if n := m.Payload.TooMany; err == nil && n > 0 {
		err = fmt.Errorf("%d capabilities, at most %d are read", n, codec.Capabilities)
	}
	switch m.Kind {
	case rpc.Unimplemented, rpc.Abort, rpc.Disembargo:
	case rpc.Unknown:
		if msg.Which() == rpccp.Message_Which_join { // the only unknown kind with an id
			join, _ := msg.Join()
			l.ID = new(join.QuestionId())
		}
	default:
		l.ID = new(m.ID)
	}
	if err != nil {
		return l, fmt.Errorf("trace: %w", err)
	}
	d.describe(&l, &m)
	return l, nil
}

// describe sets the fields of l that depend on the kind of m.
func (d *Decoder) describe(l *Line, m *rpc.Message) {
	switch m.Kind {
	case rpc.Call:
		l.Interface, l.Method = d.nameMethod(m.Method.Interface, m.Method.Ordinal)
		l.Target = targetOf(m)
		l.ResultsTo = rpccp.Call_sendResultsTo_Which(m.ResultsTo).String()
		l.Caps = d.caps(m.Payload.Caps)
	case rpc.Return:
		l.Which = rpccp.Return_Which(m.Returns).String()
		l.Caps = d.caps(m.Payload.Caps)
		l.ReleaseCaps, l.NoFinish = new(m.ReleaseParamCaps), new(m.NoFinishNeeded)
		if m.Await != nil && m.Await.NamesTarget {
			l.Target = targetOf(m)
		}
	case rpc.ThirdPartyAnswer:
		if m.Cap.Kind != rpc.None {
			l.Caps = d.caps([]rpc.Descriptor{m.Cap})
		}
	case rpc.Finish:
		l.ReleaseCaps = new(m.ReleaseResultCaps)
	case rpc.Resolve:
		if m.Target.OnAnswer {
			l.Target = &Target{Answer: l.ID, Path: []uint16{}}
		}
		if l.Which = "exception"; m.Exception == nil {
			l.Which, l.Caps = "cap", d.caps([]rpc.Descriptor{m.Cap})
		}
	case rpc.Release:
		l.Count = new(m.Count)
	case rpc.Disembargo:
		l.Target = targetOf(m)
		l.Context = rpccp.Disembargo_context_Which(m.Context).String()
		l.Embargo = fmt.Sprintf("%08x", m.ID)
	case rpc.Provide:
		l.Target = targetOf(m)
	}
	if m.Embargo != "" {
		l.Embargo = hex.EncodeToString([]byte(m.Embargo))
	}
	if m.Exception != nil {
		l.Error = m.Exception.Reason
	}
	if a := m.Await; a != nil {
		l.Recipient, l.Nonce = d.vat(a.Recipient), nonceText(a.Nonce)
		l.NamesTarget, l.NoReturn = a.NamesTarget, a.OmitsReturn
		for _, k := range a.Kept {
			l.Nonces = append(l.Nonces, nonceText(k.Nonce))
		}
	}
	if c := m.Completion; c != nil {
		l.Introducer, l.Nonce, l.By = d.vat(c.Introducer), nonceText(c.Nonce), d.forwarders(c)
	}
}

func targetOf(m *rpc.Message) *Target {
	if m.Target.OnAnswer {
		return &Target{Answer: new(m.Target.ID), Path: fieldsOf(m.Target.Path)}
	}
	return &Target{Import: new(m.Target.ID)}
}

// fieldsOf returns the pointer fields of a path. It never returns nil.
func fieldsOf(p rpc.Path) []uint16 {
	fields := make([]uint16, p.Len())
	for i := range fields {
		fields[i] = p.Field(i)
	}
	return fields
}

func (d *Decoder) caps(table []rpc.Descriptor) []Cap {
	var all []Cap
	for i := range table {
		x := &table[i]
		c := Cap{Which: rpccp.CapDescriptor_Which(x.Kind).String()}
		switch x.Kind {
		case rpc.None, rpc.UnknownDescriptor:
		case rpc.ThirdPartyHosted:
			c.Vine, c.Vat, c.Nonce = new(x.ID), d.vat(x.Contact.Host), nonceText(x.Contact.Nonce)
			c.Introducer, c.By = d.vat(x.Contact.Introducer), d.forwarders(&x.Contact.Completion)
		case rpc.ReceiverAnswer:
			c.ID, c.Path = new(x.ID), fieldsOf(x.Path)
		default:
			c.ID = new(x.ID)
		}
		all = append(all, c)
	}
	return all
}

// forwarders returns the vats that have forwarded a contact, oldest first.
func (d *Decoder) forwarders(c *rpc.Completion) (by []string) {
	from := c.Recipient
	for _, f := range c.Forwards {
		by = append(by, d.vat(from))
		from = f.To
	}
	return by
}

// vat returns the name of a vat, or "" if the message has none.
func (d *Decoder) vat(id rpc.VatID) string {
	if id == "" {
		return ""
	}
	return d.vatName(transport.VatID(id))
}

// nonceText returns a nonce in hex, or "" if the message has none.
func nonceText(n rpc.Nonce) string {
	if n == (rpc.Nonce{}) {
		return ""
	}
	return hex.EncodeToString(n[:])
}
