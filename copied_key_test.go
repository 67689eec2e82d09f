package vatwork

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
)

// awaitGreeting looks up a name until its object says want.
func awaitGreeting(t *testing.T, at *Node, name, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		var got string
		g, err := Lookup[greeting.Greeter](ctx, at, name)
		if err == nil {
			got, err = g.Greet(ctx, "")
			g.Release()
		}
		if got == want {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s says %q, %v, want %q", name, got, err, want)
		}
	}
}

// A clone of a node tells the others its names, under the same id and with a later epoch.
func TestCopiedKeyKeepsNames(t *testing.T) {
	simulate(t, func(t *testing.T) {
		client, _ := start(t, configure(t, "client", beOpen))
		first, _ := start(t, configure(t, "first", beOpen, joining(client)))
		if err := Publish(t.Context(), first, "greeter", greeterSaying("first")); err != nil {
			t.Fatal(err)
		}
		awaitGreeting(t, client, "greeter", "first")

		cfg := configure(t, "copy", beOpen, joining(client))
		key, err := os.ReadFile(filepath.Join(first.Data(), "key.pem"))
		if err == nil {
			err = os.Mkdir(cfg.Data, 0o700)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(cfg.Data, "key.pem"), key, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		clone, _ := start(t, cfg)
		if err := Publish(t.Context(), clone, "other", greeterSaying("copy")); err != nil {
			t.Fatal(err)
		}
		awaitGreeting(t, client, "greeter", "first")

		for deadline := time.Now().Add(time.Minute); clone.checks.Ready() == nil; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the copy stays ready, although it refuses all sessions")
			}
		}
		if err := first.checks.Ready(); err != nil {
			t.Errorf("the original is not ready: %v", err)
		}

		if err := clone.Close(); err != nil {
			t.Fatal(err)
		}
		if err := Publish(t.Context(), first, "later", greeterSaying("first")); err != nil {
			t.Fatal(err)
		}
		awaitGreeting(t, client, "later", "first")
		awaitGreeting(t, client, "greeter", "first")
	})
}
