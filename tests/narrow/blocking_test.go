package narrow

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// A revoker is a durable object whose method Tell revokes something.
type revoker struct {
	linkForwarder
	revoke func(ctx context.Context) error
}

func (r revoker) Tell(ctx context.Context, _ uint32, _ api.Sender) error { return r.revoke(ctx) }

func (revoker) Bounce(_ context.Context, item, _ uint32, _ api.Echo) (uint32, error) {
	return item, nil
}

// TestRevocationBlocksNoOtherCaller revokes in a method, while a call through the link is lost at carol.
func TestRevocationBlocksNoOtherCaller(t *testing.T) {
	write := func(ctx context.Context) error { return saved.Write(ctx, saved.RevokeGrant("guest")) }
	for i, how := range []string{"write and call", "write and read", "write", "RevokeLink", "Grant.Revoke", "Go and RevokeLink"} {
		t.Run(how, func(t *testing.T) {
			if i > 0 {
				longtests.Extra(t)
			}
			simulate(t, func(t *testing.T, ctx context.Context, w *world) {
				bob := w.Node("bob")
				var link string
				var grant *vat.Grant
				r := revoker{linkForwarder: linkForwarder{forwarder{next: w.carolAt(ctx, "bob")}, make(chan string, 1)}}
				r.revoke = map[string]func(context.Context) error{
					"write": write,
					"write and call": func(ctx context.Context) error {
						check(write(ctx))
						return api.NewReceiver(new(recorder)).Tell(ctx, 0, api.Sender{})
					},
					"write and read": func(ctx context.Context) error {
						check(write(ctx))
						for _, err := range saved.Grants(ctx) {
							return err
						}
						return nil
					},
					"RevokeLink":        func(ctx context.Context) error { return saved.RevokeLink(ctx, bob, link) },
					"Go and RevokeLink": func(ctx context.Context) error { vat.Go(ctx); return saved.RevokeLink(ctx, bob, link) },
					"Grant.Revoke":      func(ctx context.Context) error { return vat.Retry(ctx, func() error { return grant.Revoke(ctx) }) },
				}[how]
				open := func(context.Context, api.Empty) (api.ReceiverServer, error) { return r, nil }
				must(saved.Serve(ctx, bob, saved.ServeOptions{}, saved.Implement(recorders, api.ReceiverMethods, open)))
				object := recorders.At(bob, "a")
				must(object.Written(ctx))
				link = <-r.links
				x := saved.Live[api.Receiver](bob, link)
				if how == "Grant.Revoke" {
					x, grant = w.narrow(ctx, r.forwarder)
				}
				w.orphan(ctx, x, "bob", time.Hour)

				var failures []error
				began := time.Now()
				revoked := start(func() error {
					return vat.Retry(ctx, func() error {
						err := object.Tell(ctx, 0, api.Sender{})
						failures = append(failures, err)
						return err
					})
				})
				for ; len(revoked) == 0; time.Sleep(200 * time.Millisecond) {
					called := time.Now()
					if must(object.Bounce(ctx, 0, 0, api.Echo{})); time.Since(called) > time.Second {
						t.Fatalf("another caller has waited for %v", time.Since(called))
					}
				}
				if err, took := <-revoked, time.Since(began); err != nil || took < 10*time.Second {
					t.Errorf("%v after %v, want nil once carol's permit has run out", err, took)
				}
				err, mayFail := errors.Join(failures...), how == "write and call" || how == "RevokeLink" || how == "Grant.Revoke"
				if (err != nil) != mayFail || mayFail && !strings.Contains(err.Error(), "vat.Go") {
					t.Errorf("the attempts have failed with %v", err)
				}
				w.Heal()
			})
		})
	}
}
