package vatwork

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/server"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/control/greeting"
	"github.com/vatwork/vatwork/internal/datadir"
	"github.com/vatwork/vatwork/internal/guests"
	"github.com/vatwork/vatwork/internal/health"
	"github.com/vatwork/vatwork/internal/membership"
	"github.com/vatwork/vatwork/internal/page"
	"github.com/vatwork/vatwork/internal/report"
	"github.com/vatwork/vatwork/internal/setting"
	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/internal/webserver"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/names/namesapi"
)

// A Node is a vat that is a member of a cluster, and holds a part of the cluster's directory of names. All methods may be
// called from any goroutine.
type Node struct {
	cfg     Config
	log     *slog.Logger
	started time.Time

	folder   *datadir.Folder
	key      *transport.Identity
	network  transport.Network
	member   *membership.Membership
	registry *names.Registry
	calls    *report.Calls
	vat      *vat.Vat
	control  net.Listener
	web      *webserver.Servers
	page     *page.Page
	checks   *health.Checks
	metrics  *prometheus.Registry

	ctx        context.Context
	stop       context.CancelCauseFunc // ends ctx
	isStopping atomic.Bool             // set when Close begins
	tasks      sync.WaitGroup
	failed     chan error // gets the error of a part that has failed

	beforeStop stopFuncs
	outsiders  outsiders
	door       *guests.Door

	exposing sync.Mutex // guards exposed
	exposed  map[string]capnp.Client

	closing  sync.Once
	closed   chan struct{} // closed when Close has finished
	closeErr error
}

// Start starts a node. ctx applies only to Start. The caller must close the node, with Run or Close.
//
// A *ConfigError says which setting is wrong, for example an address that is in use.
func Start(ctx context.Context, cfg Config) (_ *Node, err error) {
	cfg, lists, err := cfg.complete()
	if err != nil {
		return nil, cfg.explain(err)
	}
	n := &Node{
		cfg: cfg, log: cfg.Logger, started: time.Now(), failed: make(chan error, 2), closed: make(chan struct{}), metrics: prometheus.NewRegistry(),
	}
	n.door = guests.NewDoor(cmp.Or(cfg.Limits.Sessions, vat.DefaultLimits().Sessions))
	if err := n.start(ctx, lists); err != nil {
		return nil, errors.Join(cfg.explain(err), n.tearDown())
	}
	n.log.Info("node started", "name", cfg.Name, "id", string(n.key.ID()), "listen", n.network.Addrs(), "gossip", n.Member().GossipAddr(),
		"members", len(n.Member().Members()))
	return n, nil
}

// start starts all parts. After an error, tearDown ends those that have started.
func (n *Node) start(ctx context.Context, lists datadir.Lists) (err error) {
	if n.folder, err = datadir.Open(n.cfg.Data, n.cfg.LooseModes); err != nil {
		return err
	}
	if err := n.folder.Sign(); err != nil {
		n.log.Warn("cannot write the process id into the lock", "data", n.cfg.Data, "err", err)
	}
	// Commands can connect from here on. They wait until serve answers them.
	if n.control, err = control.Listen(n.cfg.Data); err != nil {
		return err
	}
	if err := n.listenWeb(); err != nil { // Before others know this node.
		return err
	}
	if n.key, err = datadir.LoadIdentity(n.cfg.Data, n.cfg.LooseModes); err != nil {
		return err
	}
	epoch, err := n.folder.NextEpoch()
	if epoch == 0 {
		return err
	}
	if err != nil { // A node also starts on a full disk.
		n.log.Error("cannot save the number of this start: other members may ignore the next one if the clock is set back", "err", err)
	}
	if err := n.listen(epoch, lists); err != nil {
		return err
	}
	if err := n.openPage(); err != nil {
		return err
	}
	n.registry = names.New(names.Config{
		ID: n.key.ID(), Name: n.cfg.Name, Epoch: epoch, Member: n.member.NameOf, CatchUp: n.member.CatchUp, HasLeft: n.member.HasLeft,
		Methods: n.insight, Logger: n.log,
	})
	if err := n.member.Join(ctx, n.registry, n.cfg.Listen, n.network.Addrs()); err != nil {
		return err
	}
	if err := n.startVat(); err != nil {
		return err
	}
	n.registry.Start(n.vat)
	n.serve()
	return nil
}

// listen opens the address of Config.Listen. The node then knows who may connect, but hasn't joined the cluster.
func (n *Node) listen(epoch uint64, lists datadir.Lists) (err error) {
	n.member = membership.New(membership.Config{
		Config: cluster.Config{
			ID: n.key.ID(), Name: n.cfg.Name, Cluster: n.cfg.Cluster, Bind: n.cfg.Gossip, Join: n.cfg.Join, Open: n.cfg.Open, Sign: n.key.Sign, Seq: epoch,
			Logger: n.log,
		},
		Folder: n.folder, IsLocal: n.cfg.isLocal(), Access: n.cfg.access(), Lists: lists, Setting: n.cfg.settingName,
	})
	ofNetwork := transport.Config{Name: n.cfg.Name, Epoch: epoch, Limits: n.cfg.Connections, Logger: n.log}
	n.member.Guard(&ofNetwork)
	ofNetwork.Admit = n.admit(ofNetwork.Admit)
	if n.network, err = transport.ListenTLS(n.cfg.Listen, n.key, ofNetwork); err != nil {
		return setting.ExplainAddress("{Listen}", n.cfg.Listen, err)
	}
	return nil
}

// startVat starts the vat on the network of the node.
func (n *Node) startVat() (err error) {
	if n.calls, err = report.NewCalls(n.cfg.Name, n.cfg.Telemetry, n.cfg.Metrics != "", n.log); err != nil {
		return err
	}
	cfg := vat.Config{
		Network: n.network, Directory: n.Member(), BootstrapFor: n.bootstrapFor, Logger: n.log,
		Limits: n.cfg.Limits, TwoParty: transport.Config{Limits: n.cfg.Connections},
		Schemas: append(slices.Clone(n.cfg.Schemas), greeting.RegisterSchema), HideSchemas: n.cfg.HideSchemas,
		ServerInterceptors: report.ServerInterceptors(n.cfg.ServerInterceptors),
		ClientInterceptors: report.ClientInterceptors(n.cfg.ClientInterceptors),
		CallHooks:          report.CallHooks(n.cfg.CallHooks),
	}
	n.calls.AddTo(&cfg)
	count := cfg.OnHandoff
	cfg.OnHandoff = func(e vat.HandoffEvent) {
		if count != nil {
			count(e)
		}
		n.page.Handoff(e)
	}
	if n.vat, err = vat.New(cfg); err != nil {
		return err
	}
	n.ctx, n.stop = context.WithCancelCause(n.vat.Context())
	context.AfterFunc(n.ctx, n.door.Give(n.vat))
	n.member.Serve(n.vat)
	n.page.Start(n.vat, n.Member())
	n.checks = &health.Checks{Vat: n.vat, Registry: n.registry, Accepted: n.Member().Accepted, IsStopping: n.isStopping.Load}
	return nil
}

// listenWeb opens the addresses of Config.HTTP, Config.Metrics and Config.Health. Requests wait until serve.
func (n *Node) listenWeb() error {
	tls, err := n.cfg.pageAccess().LoadTLS()
	if err != nil {
		return err
	}
	n.web, err = webserver.Listen(n.log, webserver.Endpoint{Setting: "{HTTP}", Address: n.cfg.HTTP, TLS: tls},
		webserver.Endpoint{Setting: "{Metrics}", Address: n.cfg.Metrics}, webserver.Endpoint{Setting: "{Health}", Address: n.cfg.Health})
	return err
}

// openPage creates the live page. Without Config.HTTP, it only answers the pages of other members.
func (n *Node) openPage() error {
	token, err := n.cfg.pageAccess().ReadToken()
	if err != nil {
		return err
	}
	n.page = page.New(page.Config{
		Name: n.cfg.Name, ID: n.key.ID(), Started: n.started, Logger: n.log, IsOwn: report.IsHidden, Ping: n.member.Ping,
		Saved:    func() storeapi.Admin { return vat.FromClient[storeapi.Admin](n.vat, n.exposedAs("saved")) },
		IsServed: n.cfg.HTTP != "", Token: token, TakesCertificates: n.cfg.HTTPClientCA != "",
		Schemas: append(slices.Clone(n.cfg.Schemas), namesapi.RegisterSchema, vatnet.RegisterSchema),
	})
	return nil
}

// insight returns the methods that the pages of other members call.
func (n *Node) insight(peer transport.VatID) []server.Method {
	if n.cfg.HideActivity {
		return nil
	}
	return n.page.Insight(peer)
}

// bootstrapFor returns the bootstrap capability for a peer: the directory of names, or the
// control interface for commands. Only the control socket has peers without an identity.
func (n *Node) bootstrapFor(peer transport.VatID) capnp.Client {
	if !peer.IsTwoParty() {
		return n.directoryFor(peer)
	}
	commands := &control.Commands{
		Name: n.cfg.Name, Started: n.started, Vat: n.vat, Names: n.registry, Member: n.member, Checks: n.checks,
		ReadAgain: func() error { return setting.Named(n.reload(), n.cfg.settingName) }, Expose: n.exposedAs,
	}
	return commands.Client()
}

// serve answers commands, and requests for pages.
func (n *Node) serve() {
	n.tasks.Go(func() {
		if err := n.vat.ServeTwoParty(n.control); err != nil {
			n.failed <- err
		}
	})
	metrics := report.Sources{Vat: n.vat, Calls: n.calls, Names: n.registry, Cluster: n.Member(), Admission: n.member.Admission()}
	n.web.Handle("{HTTP}", "/", n.page)
	n.web.Handle("{Metrics}", "GET /metrics", metrics.Page(n.metrics))
	n.checks.Handle(func(pattern string, page http.Handler) { n.web.Handle("{Health}", pattern, page) })
	n.web.Serve()
}

// Vat returns the vat of the node, for functions of package vat such as vat.Spawn. It belongs to the node.
func (n *Node) Vat() *vat.Vat { return n.vat }

// Name returns the name of the node: Config.Name.
func (n *Node) Name() string { return n.cfg.Name }

// Data returns the data folder of the node.
func (n *Node) Data() string { return n.cfg.Data }

// Logger returns where the node logs: Config.Logger, or slog.Default.
func (n *Node) Logger() *slog.Logger { return n.log }

// Member returns the node's view of the cluster. It belongs to the node.
func (n *Node) Member() *cluster.Node { return n.member.Cluster() }

// Reload reads the files of Config.GossipKey and Config.Allow again. Vats that are not allowed anymore lose their sessions.
// After an error, the settings are unchanged.
func (n *Node) Reload() error { return n.cfg.explain(n.reload()) }

func (n *Node) reload() error { return n.member.Reload(n.cfg.readFiles) }

// ErrClosed is the error of calls after their node has closed. Test for it with errors.Is, and do not retry the calls.
var ErrClosed = vat.ErrClosed

// errEnded is the cause of Node.Context. Its type tells callers to try again, at the next host.
var errEnded = error(&exc.Exception{Type: exc.Disconnected, Cause: stoppingError{}})

type stoppingError struct{}

func (stoppingError) Error() string { return health.ErrStopping.Error() }
func (stoppingError) Unwrap() error { return ErrClosed }

// Context returns a context that ends when the node begins to stop: because of Close, because the context of Run has ended, or because
// the node has failed. Use it for goroutines that belong to the node. Methods that run as long as their clients want use
// vat.GoUntilShutdown.
func (n *Node) Context() context.Context { return n.ctx }

// Run serves until ctx ends, or until the node fails. Then it closes the node. It returns why the
// node has failed, or nil if ctx has ended and all went well.
func (n *Node) Run(ctx context.Context) error {
	var failure error
	select {
	case <-ctx.Done():
	case <-n.closed:
	case <-n.vat.Done():
		failure = n.vat.Err()
	case failure = <-n.failed:
	}
	if failure != nil {
		n.log.Error("node failed", "err", failure)
	}
	return errors.Join(failure, n.Close())
}

// BeforeStop makes the node call f when it begins to stop, while it is still a member of the cluster and takes calls. So f can
// move work to other nodes. The node waits for f, which should return when ctx ends: after Config.Grace. If the node is stopping
// already, f is called at once.
func (n *Node) BeforeStop(f func(ctx context.Context)) {
	n.beforeStop.mu.Lock()
	haveBegun := n.beforeStop.haveBegun
	if !haveBegun {
		n.beforeStop.all = append(n.beforeStop.all, f)
	}
	n.beforeStop.mu.Unlock()
	if haveBegun {
		f(context.Background())
	}
}

// stopFuncs are the functions of BeforeStop.
type stopFuncs struct {
	mu        sync.Mutex // guards the fields below
	all       []func(context.Context)
	haveBegun bool
}

// call calls all functions at the same time.
func (s *stopFuncs) call(ctx context.Context) {
	s.mu.Lock()
	s.haveBegun = true
	all := s.all
	s.mu.Unlock()
	var calls sync.WaitGroup
	for _, f := range all {
		calls.Go(func() { f(ctx) })
	}
	calls.Wait()
}

// Close shuts the node down gracefully. It leaves the cluster, moves live references to other hosts (see Find), refuses new
// calls, and lets calls in flight finish within Config.Grace. Longer calls are cut off, and members that do not answer take the node for
// dead; both are logged, but are no errors.
// Close returns when all parts of the node have ended. It may be called again.
func (n *Node) Close() error {
	n.closing.Do(func() {
		defer close(n.closed)
		n.closeErr = n.shutDown()
	})
	<-n.closed
	return n.closeErr
}

func (n *Node) shutDown() error {
	grace := max(n.cfg.Grace, 0)
	n.log.Info("node stopping", "grace", grace)
	before, done := context.WithTimeout(context.Background(), grace)
	n.beforeStop.call(before)
	done()
	n.isStopping.Store(true)
	n.stop(errEnded)
	n.member.SaveExpulsions() // Readmissions by other members are not saved yet.
	leave := n.Member().Leave(context.Background())
	if errors.Is(leave, context.DeadlineExceeded) {
		n.log.Warn("no other member knows yet that this node has left: they will take it for dead", "err", leave)
		leave = nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	n.retire(ctx, grace/2) // The other half is for calls in flight.
	n.registry.Close()
	err := n.vat.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		n.log.Warn("calls in flight cut off", "grace", grace, "err", err)
		err = nil
	}
	return errors.Join(leave, err, n.tearDown())
}

// retire moves live references from objects of this node to other hosts.
func (n *Node) retire(ctx context.Context, longest time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, longest)
	defer cancel()
	n.registry.Retire(ctx)
	if ctx.Err() != nil {
		n.log.Warn("live references still lead here: methods without vat.Go keep their objects busy, or their vats do not answer", "waited", longest)
	}
}

// tearDown ends all parts that have started, without waiting for calls.
func (n *Node) tearDown() error {
	var errs []error
	if n.web != nil {
		errs = append(errs, n.web.Close())
	}
	if n.page != nil {
		n.page.Close()
	}
	if n.registry != nil {
		n.registry.Close()
	}
	n.hideAll()
	if n.vat != nil {
		errs = append(errs, n.vat.Close()) // It also closes the network and the control socket.
	} else {
		if n.network != nil {
			errs = append(errs, n.network.Close())
		}
		if n.control != nil {
			errs = append(errs, n.control.Close())
		}
	}
	errs = append(errs, n.calls.Close())
	if n.member != nil {
		errs = append(errs, n.member.Close())
	}
	n.tasks.Wait()
	if n.member != nil {
		errs = append(errs, n.member.Forget())
	}
	if n.folder != nil {
		errs = append(errs, n.folder.Close())
	}
	return errors.Join(errs...)
}
