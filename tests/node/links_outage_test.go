package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/web"
)

// TestOfflineGuestLearnsOfRevocation retires one of a link's two nodes while its guests are offline. The other node's refusal ends
// all references of a revoked guest, and a guest whose nodes were only unreachable carries on.
func TestOfflineGuestLearnsOfRevocation(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		x := &archive{T: t, sim: sim}
		x.deploy("a", "b")
		x.app = sim.Node("b")
		dial := func(name string) (dialed, again, other api.Receiver) {
			link := x.grant(name)
			dialed, client, err := saved.Dial[api.Receiver](t.Context(), link)
			noError(t, err)
			t.Cleanup(func() { client.Close() })
			other = saved.Live[api.Receiver](client, x.grant(name+"'s other"))
			x.want("another link", other, nil)
			return dialed, saved.Live[api.Receiver](client, link), other
		}
		kept, _, keptOther := dial("ada")
		revoked, again, other := dial("bob")
		sim.Partition("test")
		_ = sim.Node("a").Close() // It can't reach its guests.
		time.Sleep(20 * time.Second)
		x.do(revoking("bob"))
		time.Sleep(10 * time.Second)
		sim.Heal()
		x.want("the revoked link", revoked, saved.Gone)
		x.want("a second reference to it", again, saved.Gone)
		if err := x.call(other); errors.Is(err, saved.Gone) || !strings.Contains(fmt.Sprint(err), "pass this link to Dial") {
			t.Errorf("a valid link on the revoked guest's client returns %v, want advice, and not Gone", err)
		}
		x.want("the valid link", kept, nil)
		x.want("another link on its client", keptOther, nil)
	})
}

// TestRestoreByRevokedGuest expects the same final errors from Restore as from Live. Only the guest's own ticket ends its client.
func TestRestoreByRevokedGuest(t *testing.T) {
	simulateLinks(t, func(t *testing.T, sim *nodetest.Simulation, open openIssuer) {
		newArchive(t, sim, "a")
		issuer := open(sim.Node("a"))
		issue := func(key string) string {
			link, err := issuer.SaveKey(t.Context(), "file", key)
			noError(t, err)
			return link
		}
		own, valid, revoked := issue("own"), issue("valid"), issue("revoked")
		dialed, client, err := saved.Dial[api.Receiver](t.Context(), own)
		noError(t, err)
		defer client.Close()
		dialed.Release()
		restore := func(link string) error {
			_, err := saved.Restore[api.Receiver](t.Context(), client, link)
			return err
		}
		for _, link := range []string{revoked, own} {
			noError(t, restore(valid))
			noError(t, issuer.Revoke(t.Context(), link))
			time.Sleep(3 * time.Second)
			if err := restore(link); !errors.Is(err, saved.Gone) {
				t.Errorf("a revoked link returns %v, want Gone", err)
			}
		}
		if err := restore(valid); errors.Is(err, saved.Gone) || !strings.Contains(fmt.Sprint(err), "pass this link to Dial") {
			t.Errorf("a valid link on the revoked guest's client returns %v, want advice, and not Gone", err)
		}
	})
}

// TestDialInOutage shows that Dial names the object as the cause, and not the network.
func TestDialInOutage(t *testing.T) {
	inArchive(t, func(x *archive) {
		link := x.grant("bob")
		wantUnavailable := func(when string) {
			time.Sleep(3 * time.Second)
			_, _, err := saved.Dial[api.Receiver](x.Context(), link)
			if text := fmt.Sprint(err); !exc.IsType(err, exc.Disconnected) || !strings.Contains(text, "the link's object") || strings.Contains(text, "MTU") {
				x.Errorf("%s, Dial returns %v", when, err)
			}
		}
		x.sim.BreakDatabase(nodetest.DatabaseDown)
		wantUnavailable("without the database")
		x.sim.Heal()
		time.Sleep(5 * time.Second)
		noError(x.T, x.sim.Node("a").Close())
		wantUnavailable("without a host")
	}, "a")
}

func statusOfVisit(pages *web.Handler, link string) int {
	w := httptest.NewRecorder()
	pages.ServeHTTP(w, httptest.NewRequest("POST", "http://localhost/file?link="+url.QueryEscape(link), nil))
	return w.Code
}

// TestPageInOutage tells a page with a valid link to try again while the link can't be checked.
func TestPageInOutage(t *testing.T) {
	simulateLinks(t, func(t *testing.T, sim *nodetest.Simulation, open openIssuer) {
		x := newArchive(t, sim, "a")
		issuer := open(sim.Node("a"))
		want := func(what, link string, want int) {
			t.Helper()
			pages := web.NewHandler(x.app, web.Options{})
			noError(t, web.PublishFor(pages, "file", func(r *http.Request) (api.Receiver, error) {
				return saved.Restore[api.Receiver](r.Context(), x.app, r.URL.Query().Get("link"))
			}, api.RegisterSchema))
			if got := statusOfVisit(pages, link); got != want {
				_, err := saved.Restore[api.Receiver](t.Context(), x.app, link)
				t.Errorf("%s: the status is %d, want %d; Restore returns %v", what, got, want, err)
			}
		}
		valid, err := issuer.SaveKey(t.Context(), "file", "plan")
		noError(t, err)
		revoked, err := issuer.SaveKey(t.Context(), "file", "other")
		noError(t, err)
		noError(t, issuer.Revoke(t.Context(), revoked))
		want("a valid link", valid, http.StatusOK)
		want("a revoked link", revoked, http.StatusForbidden)
		want("a malformed link", valid[:30], http.StatusForbidden)
		noError(t, sim.Node("a").Close())
		want("after the host has stopped", valid, http.StatusServiceUnavailable)
		noError(t, x.app.Close())
		x.app = sim.Start("first")
		want("before any host has started", valid, http.StatusServiceUnavailable)
	})
}

// TestPageBeforeHosts tells a page to try again if the web server has started before the nodes that serve its object.
func TestPageBeforeHosts(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		node := sim.Start("first")
		pages := web.NewHandler(node, web.Options{})
		noError(t, web.PublishFor(pages, "file", func(r *http.Request) (api.Receiver, error) {
			return saved.Lookup[api.Receiver](r.Context(), node, "file", "plan")
		}, api.RegisterSchema))
		if got := statusOfVisit(pages, ""); got != http.StatusServiceUnavailable {
			t.Errorf("the status is %d, want 503", got)
		}
	})
}

// TestStatusOfRejectedPage lets Options.Admit and the function of PublishFor fail in the same ways.
func TestStatusOfRejectedPage(t *testing.T) {
	inArchive(t, func(x *archive) {
		for cause, want := range map[error]int{
			exc.New(exc.Disconnected, "", "lost"): 503, exc.New(exc.Overloaded, "", "busy"): 503, context.DeadlineExceeded: 503,
			errors.New("wrong password"): 403, saved.Gone: 403, vat.NoSuchName: 403,
		} {
			err := fmt.Errorf("logging in: %w", cause)
			for _, o := range []web.Options{{}, {Admit: func(*http.Request) error { return err }}} {
				pages := web.NewHandler(x.app, o)
				noError(x.T, web.PublishFor(pages, "file", func(*http.Request) (api.Receiver, error) { return api.Receiver{}, err }, api.RegisterSchema))
				if got := statusOfVisit(pages, ""); got != want {
					x.Errorf("%v, from Admit: %t: the status is %d, want %d", err, o.Admit != nil, got, want)
				}
			}
		}
	})
}
