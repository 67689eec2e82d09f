package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/transport"
)

// Config has the settings of a node. Start copies it.
type Config struct {
	// ID is the vat of this node. Either all vats of a cluster have keys, or all are plain.
	ID transport.VatID

	// Name is the member name, unique in the cluster: 1 to 64 visible ASCII characters without "/".
	Name string

	// Cluster is the name of the cluster. The rules for Name apply, but it may be empty. Nodes ignore the gossip of other
	// clusters, even of those with the same Keys.
	Cluster string

	// Addresses lists where the vat listens, each as "network!address", the best first. They have to fit
	// into 512 bytes with the signature, which is enough for about eight, and there may be at most 16.
	// Leave it empty for a vat that only dials.
	Addresses []string

	// Bind is the IP address and port for gossip, over UDP and TCP. Other members must be able to reach it.
	// Port 0 means any free port. Empty means "127.0.0.1:0". Other addresses than loopback need Keys or
	// Open.
	Bind string

	// Join lists gossip addresses of members, as "host:port". One that answers is enough. The node keeps
	// trying the others. A host name is resolved each time, and may stand for several members, including
	// this node. Leave it empty to start a cluster.
	Join []string

	// Contacts lists gossip addresses that SaveContacts got in an earlier run. While the node is alone, it also
	// tries these: the addresses of Join may be gone, and the first node of a cluster has none.
	Contacts []string

	// SaveContacts is called with the gossip addresses of some live members when they have changed, at most
	// once each PushPullInterval. Start may call it before it returns. May be nil.
	SaveContacts func(addresses []string)

	// KeepTrying lets Start succeed even if no address of Join answers. The node is alone until one does.
	KeepTrying bool

	// Keys encrypt the gossip. There may be up to 8, of 16, 24 or 32 bytes each. The first one encrypts, and
	// all decrypt. Any process with one of them can join, and members trust each other. Without Keys, the
	// node takes UserKeys, which only nodes of the same user on this machine have. See LoadKeys for keys in
	// a file, and SetKeys for changing them.
	Keys [][]byte

	// Open makes the node gossip without Keys, unencrypted. Then any process that reaches it can join: on
	// loopback, every user of the machine.
	Open bool

	// Admission admits the members of this cluster to sessions. May be nil.
	Admission *Admission

	// Sign returns an Ed25519 signature with the vat's key. It must be safe for concurrent use. A plain ID
	// needs none.
	Sign func([]byte) []byte

	// Seq must grow with each start of the vat, because other members ignore older announcements. 0 means the
	// time in nanoseconds, which is too small after the clock was set back.
	Seq uint64

	// OnJoin is called when a member appears, OnLeave when it leaves, and OnFailed when it no longer answers,
	// or has restarted before anybody noticed. Each may be nil.
	//
	// Any member can falsely report another one as failed or left. So OnFailed should call Vat.Suspect, which
	// makes the peer prove that it is alive, and not Vat.EndSession.
	//
	// Callbacks run one at a time. If one blocks, the next ones wait. Once 256 are waiting, the gossip
	// waits, too. They must not call Close, Expel or Readmit, which may wait for them.
	OnFailed func(id transport.VatID, reason string)
	OnJoin   func(id transport.VatID)
	OnLeave  func(id transport.VatID)

	// OnRestarted, unless nil, is called instead of OnFailed for a member that has restarted before anybody
	// noticed its failure. OnJoin follows.
	OnRestarted func(id transport.VatID, reason string)

	// OnExpelled is called when a member has expelled a vat: see Node.Expel. It should call Vat.EndSession.
	// OnJoin is called when a live vat is readmitted. The rules for OnFailed apply.
	OnExpelled func(id transport.VatID, reason string)

	// OnDuplicate is called when the cluster has to choose between this node and another process with the same key, or an
	// earlier run with a greater Seq. If isChosen is true, seq is greater than that of the other process. Otherwise this
	// node should not talk to other vats, which can't tell the two apart, until OnDuplicate is called again. It must not
	// wait for the gossip, and may run at the same time as the other callbacks. May be nil.
	OnDuplicate func(isChosen bool, seq uint64)

	// Decisions is what Node.Decisions returned in an earlier run, or nil.
	Decisions []byte

	// Logger also gets the log of memberlist. A repeated warning is logged when it begins and when it ends.
	// nil means slog.Default.
	Logger *slog.Logger

	// Timing sets the pace. The zero value means LocalTiming on loopback and LANTiming elsewhere.
	Timing Timing

	// The following are set by tests only.

	open       func(bind netip.AddrPort, logger *slog.Logger) (carrier, netip.AddrPort, error)
	readStates func(list any) *stateReader
	lookupHost func(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Timing is the pace of the gossip. With shorter times, failures are found sooner, and busy members are
// more often taken for failed.
type Timing struct {
	ProbeInterval    time.Duration // between probes of a member
	ProbeTimeout     time.Duration // until a probe has failed; less than ProbeInterval
	SuspicionMult    int           // a silent member fails after this many probe intervals, times log10 of the cluster's size
	GossipInterval   time.Duration // between packets
	PushPullInterval time.Duration // between full exchanges with a random member
	StreamTimeout    time.Duration // for connecting to a member, and for an exchange over the connection
	DeadTime         time.Duration // how long dead members still get gossip
	MaxSlowdown      int           // a slow node multiplies its probe times by up to this factor; at least 1
}

// LocalTiming returns the pace for nodes on one machine. It finds a failure in about 3 to 20 seconds.
func LocalTiming() Timing {
	t := timingOf(memberlist.DefaultLocalConfig())
	t.PushPullInterval = 5 * time.Second
	return t
}

// LANTiming returns the pace for nodes in one network. It finds a failure in about 4 to 30 seconds.
func LANTiming() Timing {
	return timingOf(memberlist.DefaultLANConfig())
}

func timingOf(c *memberlist.Config) Timing {
	return Timing{
		ProbeInterval:    c.ProbeInterval,
		ProbeTimeout:     c.ProbeTimeout,
		SuspicionMult:    c.SuspicionMult,
		GossipInterval:   c.GossipInterval,
		PushPullInterval: c.PushPullInterval,
		StreamTimeout:    c.TCPTimeout,
		DeadTime:         c.GossipToTheDeadTime,
		MaxSlowdown:      c.AwarenessMaxMultiplier,
	}
}

// ConfigError names a field of Config that Start refuses, and says what to do about it.
type ConfigError struct {
	Field  string
	Advice string
}

// Error implements error.
func (e *ConfigError) Error() string {
	return fmt.Sprintf("cluster: Config.%s: %s", e.Field, e.Advice)
}

// validate returns a deep copy of c with the defaults, and the address to bind. Its errors are *ConfigError.
func (c Config) validate(now time.Time) (Config, netip.AddrPort, error) {
	c.Bind = cmp.Or(c.Bind, "127.0.0.1:0")
	c.Seq = cmp.Or(c.Seq, uint64(now.UnixNano()))
	c.Logger = cmp.Or(c.Logger, slog.Default())
	bind, err := c.check()
	if err != nil {
		return Config{}, netip.AddrPort{}, err
	}
	if c.Timing == (Timing{}) {
		c.Timing = LANTiming()
		if bind.Addr().IsLoopback() {
			c.Timing = LocalTiming()
		}
	}
	if err := c.Timing.check(); err != nil {
		return Config{}, netip.AddrPort{}, &ConfigError{"Timing", err.Error()}
	}
	if len(c.Keys) == 0 && !c.Open {
		if c.Keys, err = UserKeys(); err != nil {
			return Config{}, netip.AddrPort{}, err
		}
	}
	if c.open == nil {
		c.open = listen
	}
	if c.readStates == nil {
		c.readStates = newStateReader
	}
	if c.lookupHost == nil {
		c.lookupHost = net.DefaultResolver.LookupNetIP
	}
	c.Addresses, c.Join, c.Keys = slices.Clone(c.Addresses), slices.Clone(c.Join), slices.Clone(c.Keys)
	c.Contacts = slices.Clone(c.Contacts)
	for i, key := range c.Keys {
		c.Keys[i] = slices.Clone(key)
	}
	return c, bind, nil
}

// sign signs a statement of this vat. A plain vat has no key.
func (c *Config) sign(s statement) []byte {
	if c.ID.IsPlain() {
		return nil
	}
	return c.Sign(s)
}

// check checks the fields that have no default, and returns the address to bind.
func (c Config) check() (netip.AddrPort, error) {
	in := func(field string, err error) error {
		if err == nil {
			return nil
		}
		return &ConfigError{field, err.Error()}
	}
	_, badID := transport.ParseVatID(string(c.ID))
	var badCluster, badSign error
	if c.Cluster != "" {
		badCluster = checkName(c.Cluster)
	}
	if !c.ID.IsPlain() && c.Sign == nil {
		badSign = errors.New("an Ed25519 id needs a proof: set the Sign method of its identity")
	}
	bind, badBind := c.checkBind()
	return bind, cmp.Or(in("ID", badID), in("Name", checkName(c.Name)), in("Cluster", badCluster), in("Sign", badSign),
		in("Addresses", checkAddresses(c.Addresses)), in("Keys", checkKeys(c.Keys)), in("Bind", badBind), in("Join", c.checkJoin()))
}

func checkAddresses(all []string) error {
	if len(all) > maxAddresses {
		return fmt.Errorf("%d addresses, at most %d are allowed: leave out the least useful", len(all), maxAddresses)
	}
	for _, address := range all {
		if err := checkAddress(address); err != nil {
			return err
		}
	}
	return nil
}

func (c Config) checkBind() (netip.AddrPort, error) {
	bind, err := netip.ParseAddrPort(c.Bind)
	if err != nil || bind.Addr().Zone() != "" {
		return bind, fmt.Errorf("%q: want an IP address and a port, such as 127.0.0.1:0", c.Bind)
	}
	bind = netip.AddrPortFrom(bind.Addr().Unmap(), bind.Port())
	if bind.Addr().IsUnspecified() {
		return bind, fmt.Errorf("%s is not an address that other nodes can reach: bind the one that they use", c.Bind)
	}
	if c.local() && !bind.Addr().IsLoopback() {
		return bind, fmt.Errorf("%s is not loopback, and other machines do not have this user's keys: set Keys to the same on all, or bind 127.0.0.1", c.Bind)
	}
	return bind, nil
}

// local reports whether the node uses UserKeys, so that it can only gossip with nodes of this machine.
func (c Config) local() bool { return len(c.Keys) == 0 && !c.Open }

func (c Config) checkJoin() error {
	for _, address := range c.Join {
		host, port, err := net.SplitHostPort(address)
		if err == nil {
			_, err = strconv.ParseUint(port, 10, 16)
		}
		if err != nil || host == "" {
			return fmt.Errorf("%q: want the host and port of a member's gossip, such as 127.0.0.1:7946", address)
		}
		if ip, err := netip.ParseAddr(host); err == nil && c.local() && !ip.Unmap().IsLoopback() {
			return fmt.Errorf("%s is not loopback, and other machines do not have this user's keys: set Keys to the same on all", address)
		}
	}
	return nil
}

func (t Timing) check() error {
	if t.ProbeInterval <= 0 || t.ProbeTimeout <= 0 || t.GossipInterval <= 0 || t.PushPullInterval <= 0 ||
		t.StreamTimeout <= 0 || t.DeadTime <= 0 || t.SuspicionMult <= 0 || t.MaxSlowdown <= 0 {
		return errors.New("every field has to be positive: start from LocalTiming or LANTiming")
	}
	if t.ProbeTimeout >= t.ProbeInterval {
		return fmt.Errorf("a ProbeTimeout of %v has to be less than the ProbeInterval, %v", t.ProbeTimeout, t.ProbeInterval)
	}
	return nil
}
