package vat_test

import (
	"context"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/testutil/all"
	"github.com/vatwork/vatwork/internal/testutil/all/parts"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A receipt is the type that capnpc-go generates for the struct Receipt of all.capnp.
type receipt capnp.Struct

type bright struct{}

func (bright) Switch(context.Context, bool) (wasOn bool, err error) { return true, nil }

// TestConvertStructs writes a struct with a reference for the code of capnpc-go, and reads it again.
func TestConvertStructs(t *testing.T) {
	network := transport.NewMemory()
	n, err := network.Vat("alone", transport.Config{})
	if err != nil {
		t.Fatal(err)
	}
	v, err := vat.New(vat.Config{Network: n})
	if err != nil {
		t.Fatal(err)
	}
	defer kernel.Of(v).Abort()

	x := all.Receipt{Number: 7, Lamp: parts.NewLamp(bright{})}
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	defer msg.Release()
	old, err := capnp.NewRootStruct(seg, x.CapnpSize())
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // The second one replaces the first.
		if err := vat.WriteStruct(v, &x, receipt(old)); err != nil {
			t.Fatal(err)
		}
	}
	if old.Uint64(0) != 7 || !client(old).IsValid() {
		t.Errorf("capnpc-go's code reads %d, %v", old.Uint64(0), client(old))
	}
	var back all.Receipt
	if err := vat.ReadStruct(v, receipt(old), &back); err != nil || back.Number != 7 {
		t.Fatalf("got %+v, %v", back, err)
	}
	if wasOn, err := back.Lamp.Switch(t.Context(), false); err != nil || !wasOn {
		t.Errorf("Switch() = %v, %v", wasOn, err)
	}

	small, err := capnp.NewStruct(seg, capnp.ObjectSize{DataSize: 8})
	if err != nil {
		t.Fatal(err)
	}
	if err := vat.WriteStruct(nil, &x, receipt(small)); err == nil {
		t.Error("a struct of an older schema took the reference")
	}
}

func client(s capnp.Struct) capnp.Client {
	p, err := s.Ptr(0)
	if err != nil {
		return capnp.ErrorClient(err)
	}
	return p.Interface().Client()
}
