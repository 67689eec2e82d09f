package vatwork_test

import (
	"context"
	"fmt"
	"log"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
)

// A graceful stop finishes the calls that the node has accepted. In a program, Node.Run calls Close when its context is
// canceled, for example by signal.NotifyContext.
func ExampleNode_Close() {
	ctx := context.Background()
	host, end := start(vatwork.Config{Name: "host"})
	defer end()
	begun := make(chan struct{})
	slow := greeting.GreeterFunc(func(context.Context, string) (string, error) {
		close(begun)
		<-host.Context().Done() // The stop has begun, and this call is still running.
		return "finished", nil
	})
	if err := vatwork.Publish(ctx, host, "slow", slow); err != nil {
		log.Fatal(err)
	}

	closed := make(chan error)
	go func() {
		<-begun
		closed <- host.Close()
	}()
	client, end := start(vatwork.Config{Name: "client"})
	defer end()
	fmt.Println(vatwork.Find[greeting.Greeter](client, "slow").Greet(ctx, ""))
	fmt.Println("cut off:", <-closed)
	// Output:
	// finished <nil>
	// cut off: <nil>
}
