package narrow

import (
	"errors"
	"math"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/core/capability"
)

// Terms are the restrictions on a narrowed reference.
type Terms struct {
	Methods   []capnp.Method // empty allows all
	Until     time.Time      // zero means no expiry
	Calls     uint64         // 0 means no limit
	PerSecond uint32         // 0 means no limit
}

// Write encodes t. The end becomes a timeout, because the clock of the host may differ.
func (t Terms) Write(to vatnet.Narrowing_Terms) error {
	if !t.Until.IsZero() {
		to.SetTimeout(uint64(max(time.Until(t.Until), 1)))
	}
	to.SetCalls(t.Calls)
	to.SetCallsPerSecond(t.PerSecond)
	list, err := to.NewMethods(int32(len(t.Methods)))
	for i := 0; i < len(t.Methods) && err == nil; i++ {
		list.At(i).SetInterfaceId(t.Methods[i].InterfaceID)
		list.At(i).SetOrdinal(t.Methods[i].MethodID)
		err = list.At(i).SetName(t.Methods[i].MethodName)
	}
	return err
}

// readTerms decodes the terms of a peer.
func readTerms(from vatnet.Narrowing_Terms, err error) (t Terms, _ error) {
	if err != nil {
		return t, err
	}
	if t.Calls, t.PerSecond = from.Calls(), from.CallsPerSecond(); from.Timeout() != 0 {
		t.Until = time.Now().Add(time.Duration(min(from.Timeout(), math.MaxInt64)))
	}
	list, err := from.Methods()
	for i := 0; i < min(list.Len(), capability.MaxMethods+1) && err == nil; i++ {
		var name []byte
		name, err = list.At(i).NameBytes()
		name = name[:min(len(name), capability.MaxMethodNameBytes+1)]
		t.Methods = append(t.Methods, capnp.Method{InterfaceID: list.At(i).InterfaceId(), MethodID: list.At(i).Ordinal(), MethodName: string(name)})
	}
	return t, errors.Join(err, capability.CheckMethods(t.Methods))
}
