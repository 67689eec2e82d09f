// Command handoff plays one role of a handoff. It compiles with each release.
//
//	handoff carol
//	handoff bob ADDRESS_OF_CAROL
//	handoff alice ADDRESS_OF_BOB
//
// Each prints its address. Alice then carries out a command for each line of her input, and prints its error, or <nil>.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/stream/files"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

type upload struct{}

func (upload) Write(context.Context, files.Sink_write) error         { return nil }
func (upload) Complete(context.Context, files.Upload_complete) error { return nil }

type broker struct{ give files.Upload }

func (*broker) Read(context.Context, files.File_read) error { return nil }
func (b *broker) Replace(_ context.Context, call files.File_replace) error {
	return must(call.AllocResults()).SetBy(b.give.AddRef())
}

func main() {
	ctx, role, b := context.Background(), os.Args[1], new(broker)
	offer := capnp.Client(files.File_ServerToClient(b))
	if role == "carol" {
		offer = capnp.Client(files.Upload_ServerToClient(upload{}))
	}
	v := must(vat.New(vat.Config{Network: must(transport.ListenPlain("127.0.0.1:0", role, transport.Config{})), Bootstrap: offer}))
	if role == "bob" {
		b.give = files.Upload(v.Bootstrap(ctx, "plain:carol", os.Args[2]))
		must(0, b.give.Resolve(ctx))
	}
	fmt.Println(v.Addrs()[0])
	a := alice{vat: v}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fmt.Printf("%q\n", fmt.Sprint(a.do(ctx, lines.Text())))
	}
}

type alice struct {
	vat  *vat.Vat
	held []files.Upload
	lost <-chan error
}

func (a *alice) do(ctx context.Context, command string) (err error) {
	const references = 100
	switch command {
	case "fetch":
		bob := files.File(a.vat.Bootstrap(ctx, "plain:bob", os.Args[2]))
		for range references {
			answer, release := bob.Replace(ctx, nil)
			a.held = append(a.held, must(answer.Struct()).By().AddRef())
			release()
		}
	case "pipeline":
		bob := files.File(a.vat.Bootstrap(ctx, "plain:bob", os.Args[2]))
		for range references {
			answer, release := bob.Replace(ctx, nil)
			completed, releaseCompleted := answer.By().Complete(ctx, nil)
			_, failure := completed.Struct()
			err = errors.Join(err, failure)
			releaseCompleted()
			release()
		}
	case "await pickups":
		for a.vat.Handoffs().Accepted < references {
			time.Sleep(time.Millisecond)
		}
	case "call":
		for _, x := range a.held {
			answer, release := x.Complete(ctx, nil)
			_, failure := answer.Struct()
			err = errors.Join(err, failure)
			release()
		}
	case "watch":
		a.lost = a.vat.Watch(ctx, capnp.ClientKind(a.held[0]))
	case "await loss":
		return <-a.lost
	}
	return err
}

func must[T any](x T, err error) T {
	if err != nil {
		panic(err)
	}
	return x
}
