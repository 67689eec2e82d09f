package main

import (
	"context"

	"github.com/vatwork/vatwork/examples/mixed/shop/capnpgo"
)

// This file has a program from before vatgen. It still uses the code of capnpc-go.

// seller serves the interface Shop.
type seller struct{}

func (seller) Buy(_ context.Context, call capnpgo.Shop_buy) error {
	order, err := call.Args().Order()
	if err != nil {
		return err
	}
	results, err := call.AllocResults()
	if err != nil {
		return err
	}
	results.SetTotal(price(order))
	return nil
}

func price(order capnpgo.Order) uint32 { return 10 * order.Count() }

// buyTea buys two cups of tea.
func buyTea(ctx context.Context, shop capnpgo.Shop) (uint32, error) {
	answer, release := shop.Buy(ctx, func(p capnpgo.Shop_buy_Params) error {
		order, err := p.NewOrder()
		if err != nil {
			return err
		}
		order.SetCount(2)
		return order.SetItem("tea")
	})
	defer release()
	results, err := answer.Struct()
	return results.Total(), err
}
