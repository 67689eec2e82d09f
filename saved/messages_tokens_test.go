package saved_test

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/web"
)

// These two tests pull in opposite directions. Running the hooks again would renew a message's token, but would also replace
// its tenant, because the sender's context is gone. docs/messages.md links to guard.authorize.

// TestRetryKeepsItsTenant has a hook copy the tenant from the sender's context, and an interceptor refuse the first attempts.
func TestRetryKeepsItsTenant(t *testing.T) {
	type tenantKey struct{}
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		var attempts atomic.Int64
		p := newPost(t, sim, nil)
		p.deploy("one", "shared", func(c *vatwork.Config) {
			c.CallHooks = append(c.CallHooks, func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) {
				tenant, _ := ctx.Value(tenantKey{}).(string)
				return vat.WithMetadata(ctx, "tenant", tenant), nil
			})
			c.ServerInterceptors = append(c.ServerInterceptors, func(ctx context.Context, call vat.ServerCall, next func(context.Context) error) error {
				if call.Method.MethodName != "credit" {
					return next(ctx)
				}
				if tenant := vat.Metadata(ctx)["tenant"]; tenant != "shop" {
					t.Errorf("an attempt has the tenant %q", tenant)
				}
				if attempts.Add(1) < 3 {
					return errors.New("too many calls: try again later")
				}
				return next(ctx)
			})
		})
		p.check(p.in("shared/a", func(ctx context.Context, w *wallet) error {
			return Write(context.WithValue(ctx, tenantKey{}, "shop"), Send(func(ctx context.Context) error { return w.At("shared/b").Credit(ctx, "", 1, 1) }))
		}))
		p.awaitDelivery(10 * time.Second)
		p.wantCents("shared/b", 1)
	})
}

type guard struct {
	node   *vatwork.Node // Set it before saved.Serve.
	verify func(token string) error
}

func (g *guard) authorize(ctx context.Context, call vat.ServerCall, next func(context.Context) error) error {
	if call.Method.String() == "wallet.capnp:Wallet.credit" { // the receiver of durable messages
		if by := vat.Caller(ctx); by.IsProxy || g.node.Member().NameOf(by.ID) == "" {
			return errors.New("only cluster members may call this method")
		}
	} else if err := g.verify(vat.Metadata(ctx)["token"]); err != nil {
		return err
	}
	return next(ctx)
}

// TestMessageIsAdmittedByNode lets messages wait for longer than their tokens last. The guard admits them, from its own node
// and from another. It refuses that method to a client and a page, and other methods to a member without a valid token.
func TestMessageIsAdmittedByNode(t *testing.T) {
	g := &guard{verify: func(token string) error {
		if expires, _ := strconv.ParseInt(token, 10, 64); expires < time.Now().Unix() {
			return errors.New("the token has expired")
		}
		return nil
	}}
	sign := func(ctx context.Context) context.Context {
		return vat.WithMetadata(ctx, "token", fmt.Sprint(time.Now().Add(5*time.Second).Unix()))
	}
	withHook := func(c *vatwork.Config) {
		c.CallHooks = append(c.CallHooks, func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) { return sign(ctx), nil })
	}
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		p, ctx := newPost(t, sim, nil), sign(t.Context())
		p.deploy("one", "shared", withHook)
		p.check(p.at("shared/a").Pay(ctx, "filed/b", 1))
		time.Sleep(10 * time.Second)
		sim.Deploy("solo", func(ctx context.Context, node *vatwork.Node) error {
			g.node = node
			_, err := Serve(ctx, node, ServeOptions{}, walletapi.Kind(node, "filed", p.script))
			return err
		}, withHook, func(c *vatwork.Config) { c.ServerInterceptors = append(c.ServerInterceptors, g.authorize) })
		p.check(p.at("filed/a").Pay(sign(ctx), "filed/b", 1))

		to := walletapi.At(g.node, "filed/b")
		p.check(vatwork.Publish(ctx, g.node, "wallet", to))
		if err := vatwork.Find[walletapi.Wallet](sim.Dial("client"), "wallet").Credit(sign(ctx), "", 1, 1); !strings.Contains(fmt.Sprint(err), "only cluster") {
			t.Errorf("a client's call = %v", err)
		}
		pages, reply := web.NewHandler(g.node, web.Options{}), httptest.NewRecorder()
		p.check(web.Publish(pages, "wallet", to, walletapi.RegisterSchema))
		body := strings.NewReader(`["push",["pipeline",0,["credit"],["",1,1]]]` + "\n" + `["pull",1]`)
		pages.ServeHTTP(reply, httptest.NewRequestWithContext(ctx, "POST", "http://localhost/wallet", body))
		if !strings.Contains(reply.Body.String(), "only cluster") {
			t.Errorf("a page's call = %s", reply.Body)
		}
		if _, err := p.at("filed/b").Read(ctx); !strings.Contains(fmt.Sprint(err), "expired") {
			t.Errorf("a call with an old token = %v", err)
		}
		time.Sleep(5 * time.Second)
		if funds, err := p.at("filed/b").Read(sign(ctx)); funds.Cents != 2 || err != nil {
			t.Errorf("Read() = %+v, %v, want 2 cents", funds, err)
		}
	})
}
