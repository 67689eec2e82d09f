package cluster

import (
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatid"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
)

// The sizes of the structs in internal/wire/gossip.capnp. They and the offsets below are those that "capnp compile -ocapnp" prints.
var (
	vatIDSize        = capnp.ObjectSize{DataSize: 8, PointerCount: 1}
	announcementSize = capnp.ObjectSize{DataSize: 24, PointerCount: 3}
	decisionSize     = capnp.ObjectSize{DataSize: 16, PointerCount: 4}
	copySize         = capnp.ObjectSize{PointerCount: 3}
	goodbyeSize      = capnp.ObjectSize{DataSize: 8, PointerCount: 2}
	departureSize    = capnp.ObjectSize{DataSize: 8, PointerCount: 3}
	clockSize        = capnp.ObjectSize{DataSize: 8, PointerCount: 1}
	messageSize      = capnp.ObjectSize{PointerCount: 5}
)

// encode returns the metadata of a member. The name and the gossip address are not in there.
func (a *announcement) encode() []byte {
	root := newRoot(announcementSize)
	root.SetUint8(16, a.revision)
	setVatIDs(root, a.id)
	if len(a.addresses) > 0 {
		list, err := capnp.NewTextList(root.Segment(), int32(len(a.addresses)))
		written(err, root.SetPtr(1, list.ToPtr()))
		for i, address := range a.addresses {
			written(list.Set(i, address))
		}
	}
	written(root.SetData(2, a.signature))
	root.SetUint64(0, a.seq)
	root.SetUint64(8, a.started)
	return marshal(root)
}

// decodeAnnouncement decodes the metadata of a member, which may be malicious.
func decodeAnnouncement(name string, gossip netip.AddrPort, meta []byte) (*announcement, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	if !gossip.IsValid() {
		return nil, errors.New("no gossip address")
	}
	if len(meta) > maxMetadataBytes {
		return nil, fmt.Errorf("metadata of %d bytes, at most %d are allowed", len(meta), maxMetadataBytes)
	}
	var r reader
	root := r.root(meta, 16*maxMetadataBytes)
	a := &announcement{name: name, gossip: gossip, id: r.vatID(root, 0), signature: r.signature(root, 2), seq: root.Uint64(0), started: root.Uint64(8)}
	a.revision = root.Uint8(16)
	list := capnp.TextList(r.list(root, 1, maxAddresses, "addresses"))
	for i := range list.Len() {
		address, err := list.At(i)
		r.fail(cmp.Or(err, checkAddress(address)))
		a.addresses = append(a.addresses, address)
	}
	return a, r.err
}

func (m *message) encode() []byte {
	size := messageSize
	if m.clock == nil {
		size.PointerCount--
		if len(m.departures) == 0 {
			size.PointerCount--
		}
	}
	root := newRoot(size)
	if len(m.decisions) > 0 {
		list, err := capnp.NewCompositeList(root.Segment(), decisionSize, int32(len(m.decisions)))
		written(err, root.SetPtr(0, list.ToPtr()))
		for i, d := range m.decisions {
			s := list.Struct(i)
			setVatIDs(s, d.vat, d.by)
			written(s.SetText(2, d.reason), s.SetData(3, d.signature))
			s.SetUint64(0, d.stamp)
			s.SetBit(64, d.readmitted)
		}
	}
	if m.copy != nil {
		setMember(newChild(root, 1, copySize), m.copy)
	}
	if g := m.goodbye; g != nil {
		s := newChild(root, 2, goodbyeSize)
		setVatIDs(s, g.vat)
		written(s.SetData(1, g.signature))
		s.SetUint64(0, g.seq)
	}
	if len(m.departures) > 0 {
		list, err := capnp.NewCompositeList(root.Segment(), departureSize, int32(len(m.departures)))
		written(err, root.SetPtr(3, list.ToPtr()))
		for i, left := range m.departures {
			setMember(list.Struct(i), left.announcement)
			list.Struct(i).SetUint32(0, uint32(left.age.Milliseconds()))
		}
	}
	if c := m.clock; c != nil {
		s := newChild(root, 4, clockSize)
		written(s.SetText(0, c.name))
		s.SetUint64(0, uint64(c.at.UnixMilli()))
	}
	return marshal(root)
}

// setMember sets the pointers of a Copy or a Departure.
func setMember(s capnp.Struct, a *announcement) {
	written(s.SetText(0, a.name), s.SetText(1, a.gossip.String()), s.SetData(2, a.encode()))
}

// decodeMessage reads a Message from any sender. It verifies no signature, and keeps nothing of b.
func decodeMessage(b []byte) (*message, error) {
	var r reader
	root, m := r.root(b, maxDecisions*1024), &message{}
	list := r.list(root, 0, maxDecisions, "expulsions")
	for i := range list.Len() {
		s := list.Struct(i)
		m.decisions = append(m.decisions, &decision{
			vat: r.vatID(s, 0), by: r.vatID(s, 1), reason: r.ptr(s, 2).Text(), signature: r.signature(s, 3), stamp: s.Uint64(0), readmitted: s.Bit(64),
		})
	}
	if root.HasPtr(1) {
		m.copy = r.member(r.ptr(root, 1).Struct())
	}
	if root.HasPtr(2) {
		s := r.ptr(root, 2).Struct()
		m.goodbye = &goodbye{vat: r.vatID(s, 0), signature: r.signature(s, 1), seq: s.Uint64(0)}
	}
	list = r.list(root, 3, maxDepartures, "departures")
	for i := range list.Len() {
		s := list.Struct(i)
		m.departures = append(m.departures, departure{r.member(s), time.Duration(s.Uint32(0)) * time.Millisecond})
	}
	if root.HasPtr(4) {
		s := r.ptr(root, 4).Struct()
		m.clock = &clockReading{r.ptr(s, 0).Text(), time.UnixMilli(int64(s.Uint64(0)))}
		r.fail(checkName(m.clock.name))
	}
	return m, r.err
}

// written panics on an error in writing a message. There is none for a few kilobytes with well-formed ids, and a node has no others.
func written(errs ...error) {
	if err := errors.Join(errs...); err != nil {
		panic(err)
	}
}

func newRoot(size capnp.ObjectSize) capnp.Struct {
	_, segment := capnp.NewSingleSegmentMessage(nil)
	root, err := capnp.NewRootStruct(segment, size)
	written(err)
	return root
}

func newChild(parent capnp.Struct, i uint16, size capnp.ObjectSize) capnp.Struct {
	child, err := capnp.NewStruct(parent.Segment(), size)
	written(err, parent.SetPtr(i, child.ToPtr()))
	return child
}

// setVatIDs sets the first pointers of s.
func setVatIDs(s capnp.Struct, ids ...transport.VatID) {
	vats := make([]capnp.Struct, len(ids))
	for i := range ids {
		vats[i] = newChild(s, uint16(i), vatIDSize)
	}
	for i, id := range ids {
		written(vatid.Encode(string(id), vatnet.VatId(vats[i])))
	}
}

func marshal(root capnp.Struct) []byte {
	b, err := root.Message().Marshal()
	written(err)
	return b
}

// A reader reads a message that may be malicious, and keeps the first error. What it can't read is empty.
type reader struct{ err error }

func (r *reader) fail(err error) { r.err = cmp.Or(r.err, err) }

// root returns the root of a message. Lists can overlap there, so at most limit bytes can be read.
func (r *reader) root(b []byte, limit uint64) capnp.Struct {
	msg, err := capnp.Unmarshal(b)
	if r.fail(err); err != nil {
		return capnp.Struct{}
	}
	msg.ResetReadLimit(limit)
	root, err := msg.Root()
	r.fail(err)
	return root.Struct()
}

func (r *reader) ptr(s capnp.Struct, i uint16) capnp.Ptr {
	p, err := s.Ptr(i)
	r.fail(err)
	return p
}

func (r *reader) vatID(s capnp.Struct, i uint16) transport.VatID {
	id, err := vatid.Decode(vatnet.VatId(r.ptr(s, i).Struct()))
	r.fail(err)
	return transport.VatID(id)
}

// member reads the pointers of a Copy or a Departure.
func (r *reader) member(s capnp.Struct) *announcement {
	gossip, _ := netip.ParseAddrPort(r.ptr(s, 1).Text()) // decodeAnnouncement refuses an invalid one.
	a, err := decodeAnnouncement(r.ptr(s, 0).Text(), gossip, r.ptr(s, 2).Data())
	r.fail(err)
	return a
}

func (r *reader) signature(s capnp.Struct, i uint16) []byte {
	signature := r.ptr(s, i).Data()
	if len(signature) > ed25519.SignatureSize {
		r.fail(fmt.Errorf("signature of %d bytes, want %d", len(signature), ed25519.SignatureSize))
	}
	return slices.Clone(signature)
}

// list refuses more elements than most.
func (r *reader) list(s capnp.Struct, i uint16, most int, name string) capnp.List {
	list := r.ptr(s, i).List()
	if list.Len() > most {
		r.fail(fmt.Errorf("%d %s, at most %d are allowed", list.Len(), name, most))
		return capnp.List{}
	}
	return list
}
