package web_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/all"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/web"
)

// orders serves the generic interface Store.
type orders struct{}

func (orders) Get(_ context.Context, item string) (all.Order, error) {
	return all.Order{Item: item, Count: 2}, nil
}

func (orders) List(context.Context) ([]all.Pair[string, all.Order], error) {
	return []all.Pair[string, all.Order]{{First: "a", Second: all.Order{Item: "lamp"}}}, nil
}

// TestGeneric calls an object of a generic interface.
func TestGeneric(t *testing.T) {
	objects := web.NewHandler(nodetest.New(t).Start("pages"), web.Options{})
	if err := web.Publish(objects, "library", all.NewStore(orders{}), all.RegisterSchema); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(objects)
	t.Cleanup(server.Close)
	p := connect(t, server)
	p.send(`["push",["pipeline",0,["get"],["lamp"]]]`, `["pull",1]`, `["push",["pipeline",0,["list"],[]]]`, `["pull",2]`)
	for _, want := range []string{`{"item":"lamp","count":2`, `{"first":"a","second":{"item":"lamp"`} {
		if got := p.receive(); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
