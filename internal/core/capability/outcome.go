package capability

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"
)

// The first byte of a KeyedCall's outcome. Outcomes are on disk.
const (
	OutcomeResults = 'r' // A segment follows, whose root struct comes directly after the root pointer.
	OutcomeError   = 'e' // A JSON object follows.
)

// An Origin says how the call that produced an outcome has reached its object, and so to whom the outcome may be replayed.
//
// It is stored inside the outcome as JSON, so it can gain fields, in a place that KeyedCall.Replay ignores in every release.
// An error has it as an extra field. Results have it between the root pointer and the root struct, where no method's data can
// be mistaken for it.
type Origin struct {
	Forwarders Forwarders `json:",omitempty"`
	Grant      string     `json:",omitempty"` // a digest of the result of saved.GrantName; older outcomes have it only if the method has asked

	// These digests are "" unless the outcome may depend on them: see CallerUse.
	Caller   string `json:",omitempty"` // of an outsider's ID. All members share one, and so do all unknown callers, such as pages.
	Metadata string `json:",omitempty"` // of the program's metadata
}

const (
	wordBytes = 8
	afterRoot = 1 + wordBytes // the end of the root pointer in an outcome with results
)

// AddTo returns an outcome from KeyedCall.Outcome with o in it. An empty Origin adds nothing.
func (o Origin) AddTo(outcome []byte) []byte {
	if len(o.Forwarders) == 0 && o.Grant == "" && o.Caller == "" && o.Metadata == "" {
		return outcome
	}
	text, _ := json.Marshal(o) // Encoding strings can't fail.
	if outcome[0] == OutcomeError {
		return slices.Concat(bytes.TrimSuffix(outcome, []byte("}")), []byte(`,"Origin":`), text, []byte("}"))
	}
	for len(text)%wordBytes != 0 {
		text = append(text, ' ')
	}
	outcome = slices.Concat(outcome[:afterRoot], text, outcome[afterRoot:])
	if root := binary.LittleEndian.Uint64(outcome[1:]); root != 0 { // Its offset counts words, and begins at bit 2.
		binary.LittleEndian.PutUint64(outcome[1:], root+uint64(len(text)/wordBytes)<<2)
	}
	return outcome
}

// OriginOf returns the Origin in a stored outcome. It is empty if the outcome has none that can be read.
func OriginOf(outcome []byte) Origin {
	var stored struct{ Origin Origin }
	switch {
	case len(outcome) < afterRoot:
	case outcome[0] == OutcomeError:
		_ = json.Unmarshal(outcome[1:], &stored)
	case outcome[0] == OutcomeResults:
		gap := outcome[afterRoot:]
		if root := binary.LittleEndian.Uint64(outcome[1:]); root != 0 {
			words := min(int(uint32(root)>>2), len(gap)/wordBytes)
			gap = gap[:words*wordBytes]
		}
		_ = json.Unmarshal(gap, &stored.Origin)
	}
	return stored.Origin
}
