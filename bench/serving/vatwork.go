package serving

import (
	"context"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/bench/serving/api"
	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/vat"
)

// startNode starts a role on a node that joins the earlier ones.
func startNode(ctx context.Context, role Role, earlier []string) (Part, error) {
	node, err := systems.StartNode(ctx, false, earlier...)
	if err != nil {
		return Part{}, err
	}
	p := Part{Addr: node.Member().GossipAddr(), Close: node.Close}
	switch name := string(role); role {
	case store:
		err = vatwork.Publish(ctx, node.Node, name, api.StoreFunc(openSource))
	case worker:
		err = vatwork.Publish(ctx, node.Node, name, api.WorkerFunc(renderTo))
	case front:
		f := frontEnd{vatwork.Find[api.Store](node.Node, string(store)), vatwork.Find[api.Worker](node.Node, string(worker))}
		err = vatwork.Publish(ctx, node.Node, name, api.NewFront(f))
	case client:
		p.fetch = reader{vatwork.Find[api.Front](node.Node, string(front))}.fetch
	}
	return p, err
}

func openSource(ctx context.Context) (api.Source, error) {
	data := make([]byte, sourceBytes)
	return vat.Give(ctx, api.SourceFunc(func(context.Context) ([]byte, error) { return data, nil })), nil
}

func renderTo(ctx context.Context, q api.Query, source api.Source, to api.Reader) error {
	defer source.Release()
	defer to.Release()
	vat.Go(ctx)
	data, err := source.Load(ctx)
	if err != nil {
		return err
	}
	return render(q, data, func(item []byte) error { return to.Add(ctx, item) })
}

type frontEnd struct {
	store  api.Store
	worker api.Worker
}

func (f frontEnd) Fetch(ctx context.Context, q api.Query, to api.Reader) error {
	vat.Go(ctx)
	source := vat.Give(ctx, f.store.Open(ctx))
	if err := source.Resolve(ctx); err != nil {
		return err
	}
	return f.worker.Render(vat.Tail(ctx), q, source, vat.Give(ctx, to))
}

type reader struct{ front api.Front }

func (r reader) fetch(ctx context.Context, q api.Query) (bytes int, _ error) {
	call := func(ctx context.Context, to api.Reader) error { return r.front.Fetch(ctx, q, to) }
	for item, err := range vat.Receive(ctx, call, api.ReaderFunc) {
		if err != nil {
			return bytes, err
		}
		bytes += len(item)
	}
	return bytes, nil
}
