package web_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/robot/robotapi"
	"github.com/vatwork/vatwork/internal/testutil/vaultapi"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/web"
)

// publishLinks serves the robot whose link is in the request's URL: /objects/robot?link=URI.
func publishLinks(objects *web.Handler, node *vatwork.Node) error {
	return web.PublishFor(objects, "robot", func(r *http.Request) (robotapi.Robot, error) {
		link := r.URL.Query().Get("link")
		robot, err := saved.Restore[robotapi.Robot](r.Context(), node, link)
		if err != nil {
			return robot, err
		}
		robot.Release()
		return saved.Live[robotapi.Robot](node, link), nil
	}, robotapi.RegisterSchema)
}

type parkedRobot struct{ robotapi.RobotServer }

func (parkedRobot) Position(context.Context) (int32, error) { return 7, nil }
func (parkedRobot) Move(context.Context, int32) error       { return nil }

// want sends messages, and checks the next one that arrives.
func (p peer) want(want string, messages ...string) {
	p.t.Helper()
	p.send(messages...)
	if got := p.receive(); !strings.Contains(got, want) {
		p.t.Errorf("%s: got %s, want %s", messages, got, want)
	}
}

// TestLink gives a page a link with fewer methods than the published type has, and revokes it.
func TestLink(t *testing.T) {
	node := nodetest.New(t).Start("host")
	robots := saved.KindOf("robot", robotapi.RobotMethods, func(context.Context, robotapi.Recipe) (robotapi.RobotServer, error) { return parkedRobot{}, nil })
	store, err := saved.Open(t.Context(), node, saved.Options{}, robots)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	uri, err := robots.Save(t.Context(), robotapi.Recipe{}, saved.Only(robotapi.ViewMethods))
	if err != nil {
		t.Fatal(err)
	}
	usePageUntilRevoked(t, node, uri, store.Revoke)
}

func usePageUntilRevoked(t *testing.T, node *vatwork.Node, uri string, revoke func(context.Context, string) error) {
	objects := web.NewHandler(node, web.Options{})
	if err := publishLinks(objects, node); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(objects)
	defer server.Close()
	c, _, err := websocket.Dial(t.Context(), server.URL+"/objects/robot?link="+url.QueryEscape(uri), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseNow()
	p := peer{t, c}
	p.want(`["resolve",1,7]`, `["push",["pipeline",0,["position"],[]]]`, `["pull",1]`)
	p.want(string(vat.Forbidden), `["push",["pipeline",0,["move"],[1]]]`, `["pull",2]`)
	if err := revoke(t.Context(), uri); err != nil {
		t.Fatal(err)
	}
	p.want("revoked", `["push",["pipeline",0,["position"],[]]]`, `["pull",3]`)
}

// TestGrant is like TestLink, for a grant. The page's connection is open when the grant is revoked.
func TestGrant(t *testing.T) {
	node := nodetest.New(t).Start("host")
	_, err := saved.Serve(t.Context(), node, saved.ServeOptions{}, saved.KindOf("robot", walletapi.Scripted(robotapi.RobotMethods),
		func(context.Context, robotapi.Recipe) (robotapi.RobotServer, error) { return parkedRobot{}, nil }))
	if err != nil {
		t.Fatal(err)
	}
	issuer := &walletapi.Granter{T: t, At: node}
	link, err := issuer.SaveKey(t.Context(), "robot", "1", saved.Only(robotapi.ViewMethods))
	if err != nil {
		t.Fatal(err)
	}
	usePageUntilRevoked(t, node, link, issuer.Revoke)
}

// A vault returns itself, with all its methods.
type vault struct{ vaultapi.VaultServer }

func (vault) Look(context.Context, uint32) (uint32, error) { return 1, nil }

func (vault) Itself(ctx context.Context) (vaultapi.Window, error) {
	return vat.Self[vaultapi.Window](ctx), nil
}

// TestNarrowedResults lets a page call a forbidden method on the result of an allowed one.
func TestNarrowedResults(t *testing.T) {
	node := nodetest.New(t).Start("host")
	x, _, err := vat.Narrow(t.Context(), node.Vat(), vaultapi.NewVault(vault{}), vat.Only(vaultapi.VaultMethods, "itself"))
	if err != nil {
		t.Fatal(err)
	}
	objects := web.NewHandler(node, web.Options{})
	if err := web.Publish(objects, "library", x, vaultapi.RegisterSchema); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(objects)
	t.Cleanup(server.Close)
	p := connect(t, server)
	p.want(string(vat.Forbidden), `["push",["pipeline",0,["itself"],[]]]`, `["push",["pipeline",1,["look"],[1]]]`, `["pull",2]`)
	p.want(`["resolve",1,`, `["pull",1]`)
	p.want(string(vat.Forbidden), `["push",["pipeline",1,["look"],[1]]]`, `["pull",3]`)
}
