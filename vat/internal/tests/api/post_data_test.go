package api

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/vat/ref"
)

var sinkWrite = files.SinkMethods(nil, nil)[0].Method

// postData sends Write as a plain one-way message, which belongs to no stream. Its parameters are those of files.Sink.Write.
// oneWay is from vat.OneWay or TryOneWay.
func postData(x files.Sink, oneWay context.Context, data []byte) error {
	c := ref.Begin(oneWay, x.Ref, &sinkWrite, capnp.ObjectSize{PointerCount: 1}, len(data))
	c.Params().SetData(0, data)
	return ref.Run(c)
}
