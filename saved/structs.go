package saved

import (
	"fmt"
	"strings"
	"sync"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/api/structid"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// WrongStruct is the error code for reading a state, a collection's value or an event as another struct than it was written
// from. Structs are told apart by their IDs in the schema, so the instances of a generic struct count as one.
//
// Any struct can read data that has no ID: events from [EmitBytes], and what versions without this code have written.
const WrongStruct vat.ErrorCode = "the data has another struct"

// Renamed lets T read the states, collection values and events that were written from the struct with the ID former, which
// must have a compatible layout. The error [WrongStruct] has that ID. Renamed applies to the whole process, so call it at startup:
//
//	func init() { saved.Renamed[chat.RoomState](0xd2a5cb3108130f94) }
//
// Writes record T's own ID, which programs with the former struct refuse. So if you are about to rename or move a struct, keep
// its ID in the schema instead, as in "struct RoomState @0xd2a5cb3108130f94". Renamed is for data that already has both IDs.
func Renamed[T any, P interface {
	*T
	ref.Struct
}](former uint64) {
	renamings.Store(renaming{former, structid.Of(P(new(T)))}, true)
}

// A renaming has the IDs of two structs.
type renaming struct{ from, to uint64 }

var renamings sync.Map // of renaming: true

// readStored decodes a state, a value or an event. If that has another struct, it leaves into unchanged.
func readStored(message []byte, into ref.Struct) error {
	if r := (renaming{structid.In(message), structid.Of(into)}); r.from != r.to && r.from != 0 && r.to != 0 {
		if _, isRenamed := renamings.Load(r); !isRenamed {
			return storeapi.Refuse(WrongStruct, "saved: the data was written from the struct @%#x, and can't be read as %s @%#x: "+
				"if you have renamed or moved that struct, keep its ID in the schema, or call saved.Renamed",
				r.from, strings.TrimPrefix(fmt.Sprintf("%T", into), "*"), r.to)
		}
	}
	return storeapi.Unmarshal(message, into)
}
