package main

import (
	"context"
	"errors"
	"fmt"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/mixed/shop"
	"github.com/vatwork/vatwork/examples/mixed/shop/capnpgo"
	"github.com/vatwork/vatwork/vat"
)

// sale also serves the interface Shop. It sells at half the price of another shop.
type sale struct{ at shop.Shop }

func (s sale) Buy(ctx context.Context, order shop.Order) (uint32, error) {
	total, err := s.at.Buy(ctx, order)
	return total / 2, err
}

// bothGenerators uses both kinds of generated code in one program. Its old part, in capnpc_old.go, uses the code of capnpc-go, and its new
// part the code of vatgen. They pass references and structs to each other.
func bothGenerators(ctx context.Context) (err error) {
	v, err := vat.New(vat.Config{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, v.Close()) }()

	// New code calls an old object.
	seller := vat.FromClient[shop.Shop](v, capnp.Client(capnpgo.Shop_ServerToClient(seller{})))
	defer seller.Release() // Otherwise go-capnp keeps a goroutine for it until the next garbage collection.
	coffee := shop.Order{Item: "coffee", Count: 3}
	total, err := seller.Buy(ctx, coffee)
	if err != nil {
		return err
	}
	fmt.Println("coffee:", total)

	// Old code calls a new object.
	client := capnpgo.Shop(vat.ToClient(v, shop.NewShop(sale{seller})))
	defer client.Release()
	if total, err = buyTea(ctx, client); err != nil {
		return err
	}
	fmt.Println("tea on sale:", total)

	// An old function gets a new struct.
	msg, segment := capnp.NewSingleSegmentMessage(nil)
	defer msg.Release()
	order, err := capnpgo.NewRootOrder(segment)
	if err != nil {
		return err
	}
	if err := vat.WriteStruct(v, &coffee, order); err != nil {
		return err
	}
	fmt.Println("coffee again:", price(order))
	return nil
}
