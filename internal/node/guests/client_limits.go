package guests

import (
	"cmp"
	"log/slog"
	"math"
	"reflect"
	"time"

	"github.com/vatwork/vatwork/internal/core/peerlimits"
	"github.com/vatwork/vatwork/internal/node/setting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// Higher limits are clamped to these, because a vat adds and multiplies them.
const (
	highestAmount = math.MaxInt >> 2
	longestWait   = 10 * 365 * 24 * time.Hour
)

// entryBytes is what an entry of a session's tables counts for in Limits.PeerBytes. It must equal session.entryBytes.
const entryBytes = 512

// ClientLimits has the limits that follow from ClientConfig.Limits.
//
// A client usually has no say in its nodes' limits, and doesn't learn them. So raising one of its own must neither make it send more
// than a peer with the defaults accepts, nor move an overload from a limit that fails one call to a limit that closes the session.
type ClientLimits struct {
	Vat         vat.Limits       // without zero fields
	Connections transport.Limits // large enough for Vat
	peers       vat.Limits       // what the client assumes when it sends
}

// NewClientLimits validates l, and derives the other limits. Its errors are of package setting.
func NewClientLimits(l vat.Limits, log *slog.Logger) (ClientLimits, error) {
	usual := vat.DefaultLimits()
	l, err := normalize(l)
	if err != nil {
		return ClientLimits{}, err
	}
	if l.CallBytes < usual.CallBytes {
		return ClientLimits{}, setting.Errorf("{Limits}.CallBytes is %d: want zero, or at least the default of %d, because peers send "+
			"that many bytes of one-way messages without waiting", l.CallBytes, usual.CallBytes)
	}

	// A peer closes the session when its table of answers overflows. Each call takes an entry there, and so does a refused watch.
	answers := max(l.Answers, usual.Answers)
	if l.Questions > answers {
		log.Warn("ClientConfig.Limits.Questions is capped at Limits.Answers", "questions", l.Questions, "answers", answers,
			"remedy", "raise Limits.Answers on the client and on all its peers")
		l.Questions = answers
	}
	peers := l
	peers.Watches = min(l.Watches, usual.Watches+answers-usual.Answers)
	peers.Provisions = min(l.Provisions, max(usual.Provisions, l.Questions/4)) // Each takes a question, and calls need the rest.

	// These determine the credit of one-way messages and stream items, which are lost if the peer refuses them.
	peers.CallBytes, peers.PeerBytes = usual.CallBytes, min(l.PeerBytes, usual.PeerBytes)
	peers.Calls, peers.Pipelined = min(l.Calls, usual.Calls), min(l.Pipelined, usual.Pipelined)
	peers.EmbargoBytes = min(l.EmbargoBytes, usual.EmbargoBytes)

	// A session closes when its queue exceeds MaxQueuedBytes, or when its queue and tables exceed its share of PeerBytes, which is half.
	queued := excess(l.QueueBytes, usual.QueueBytes) + excess(l.MessageBytes, usual.MessageBytes) + excess(l.ResultBytes, usual.ResultBytes)
	held := excess(l.CallBytes, usual.CallBytes) + excess(l.ResultBytes, usual.ResultBytes) +
		entryBytes*(excess(l.Exports, usual.Exports)+excess(l.Imports, usual.Imports)+excess(l.Answers, usual.Answers)+excess(l.Watches, usual.Watches))
	if l.PeerBytes == usual.PeerBytes {
		l.PeerBytes = grow(l.PeerBytes, 2*(queued+held))
	}
	connections := transport.Limits{
		MaxQueuedBytes:  grow(transport.DefaultLimits().MaxQueuedBytes, queued),
		MaxMessageBytes: max(transport.DefaultLimits().MaxMessageBytes, l.MessageBytes),
	}
	return ClientLimits{Vat: l, Connections: connections, peers: peers}, nil
}

// AddTo sets the limits of the client's vat.
func (l *ClientLimits) AddTo(cfg *vat.Config) {
	cfg.Limits, cfg.TwoParty.Limits = l.Vat, l.Connections
	*peerlimits.Of(cfg) = l.peers
}

// normalize replaces zero fields by their defaults, and clamps huge ones. It returns an error for a negative one.
func normalize(l vat.Limits) (vat.Limits, error) {
	fields, defaults := reflect.ValueOf(&l).Elem(), reflect.ValueOf(vat.DefaultLimits())
	for i := range fields.NumField() {
		f, highest := fields.Field(i), int64(highestAmount)
		if f.Int() < 0 {
			return l, setting.Errorf("{Limits}.%s is %v: want zero for the default, or more", fields.Type().Field(i).Name, f.Interface())
		}
		if f.Type() == reflect.TypeFor[time.Duration]() {
			highest = int64(longestWait)
		}
		f.SetInt(cmp.Or(min(f.Int(), highest), defaults.Field(i).Int()))
	}
	return l, nil
}

// excess returns by how much a limit exceeds its default. Sums of floats can't overflow.
func excess(limit, usual int) float64 { return float64(max(limit-usual, 0)) }

// grow returns limit plus more, clamped.
func grow(limit int, more float64) int { return limit + int(min(more, highestAmount)) }
