package vatwork

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork/internal/node/datadir"
	"github.com/vatwork/vatwork/internal/node/setting"
	"github.com/vatwork/vatwork/internal/node/webserver"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/telemetry"
)

// Config has the settings of a node. Start copies it. Only Name and Data are required: the nodes of
// one user on one machine find each other by themselves.
//
// The zero value of a field means the default in its comment. `vatnode run` has a flag for each field that a text can set.
type Config struct {
	// Name is the member name of the node, unique in the cluster. It has 1 to 64 visible ASCII characters, without
	// "/".
	Name string

	// Cluster is the name of the node's cluster: at most 64 lower-case letters, digits and dashes. All nodes of a cluster
	// need the same. Set it if one user runs several clusters on one machine. Otherwise their nodes find each other. May be empty.
	Cluster string

	// Data is the folder of the node's key, lock and control socket. Start creates it. A node needs
	// a folder of its own. Its path must be short enough for a socket: about 80 bytes.
	//
	// All paths may be relative to the working directory at the time of Start. The program may change directory later.
	Data string

	// Listen is where vats connect: "host:port" or "unix:path". Port 0 picks a free one. Empty means
	// "127.0.0.1:0". Anything but loopback needs GossipKey, or Open.
	Listen string

	// Gossip is where the node gossips with other members, over UDP and TCP: "host:port", as the members reach it.
	// Without a host, as in ":7946", the node uses the address of this machine or container, if there is only one.
	// Empty means "127.0.0.1:0". Anything but loopback needs GossipKey, or Open.
	Gossip string

	// Join has gossip addresses of members ("host:port"). The node retries addresses that do not answer or
	// resolve. After a restart with the same Join, it also tries the members that it knew. Without Join, GossipKey and
	// Open, the node joins the nodes of this user on this machine.
	Join []string

	// GossipKey is the path of a file with keys for the gossip, in base64, one a line. The first key encrypts, and
	// all of them decrypt. All nodes of the cluster need the same keys. Empty means the key that the nodes
	// of this user share on this machine.
	GossipKey string

	// Allow is the path of a file of vat ids, one a line, as `vatnode id` prints them. These vats may
	// connect in addition to the members.
	Allow string

	// Open lets any vat connect. The node then also gossips without a key.
	Open bool

	// RefuseIntroduced keeps out programs that are neither members nor allowed, even if a member has given them a reference to an
	// object of this node. Their calls then go through that member. By default they may connect for that reference, and get nothing else.
	RefuseIntroduced bool

	// LooseModes accepts files and folders that other users could change, and keys that they could
	// read. Otherwise the node refuses them, as sshd does. On Windows, the node refuses files that are open to
	// all users, and does not check the folders above them.
	LooseModes bool

	// Grace is how long Close waits for calls and handoffs in flight. 0 means 10 s, and a negative value does not wait.
	Grace time.Duration

	// Limits bounds what other vats and the program can make the node hold, and Connections has the limits of its connections. Zero fields have
	// the defaults in docs/limits.md. Operators can set Limits.PeerBytes and Limits.Sessions, by --peer-memory and --max-sessions.
	Limits      vat.Limits
	Connections transport.Limits

	// Metrics is the address ("host:port") of a web server with metrics for Prometheus, at /metrics.
	// Empty means none.
	Metrics string

	// Health is the address ("host:port") of a web server for health checks, such as the probes of Kubernetes. It may
	// be the address of Metrics. Empty means none. Pages answer 200, or 503 with a reason:
	//
	//	/livez         the process works; otherwise restart it
	//	/readyz        the node serves, is not stopping, and the other members accept it
	//	/readyz/NAME   the same, and the object that the node has published under NAME takes calls, even if it is busy
	Health string

	// HTTP is the address ("host:port") of the node's dashboard, which shows its cluster, its vat and handoffs.
	// It may be the address of Metrics. Empty means none. Without HTTPToken and HTTPClientCA, the address must be loopback, and
	// all users of this machine can open the page, and revoke saved references there.
	HTTP string

	// HTTPToken is the path of a file with a token of at least 16 characters, which visitors of the page need. The token is
	// sent in clear text: beyond loopback, set HTTPCert, or put a proxy with TLS in front.
	HTTPToken string

	// HTTPCert and HTTPKey are the paths of a certificate and its key, in PEM, for https. The node reads them for each
	// connection, so it uses a renewed certificate at once.
	HTTPCert, HTTPKey string

	// HTTPClientCA is the path of the CA certificates, in PEM, for client certificates. Visitors with such a
	// certificate need no token.
	HTTPClientCA string

	// SettingName returns what operators call a field of this Config, such as a flag. Errors and the log use that name.
	// nil means "Config." and the field.
	SettingName func(field string) string

	// Logger is where the node logs. nil means slog.Default.
	Logger *slog.Logger

	// Telemetry reports the calls of the node, for programs that have their own OpenTelemetry SDK. If nil, the node
	// exports them itself if the standard variables ask for it, such as OTEL_EXPORTER_OTLP_ENDPOINT.
	Telemetry *telemetry.Telemetry

	// Schemas registers the schemas of the node's objects, so that `vatnode call` can call them: see vat.Config. For
	// published objects, use WithSchema.
	Schemas []func(*schemas.Registry)

	// HideSchemas hides the schemas and interfaces of objects from callers.
	HideSchemas bool

	// HideActivity hides the node from the dashboards of other members. Otherwise they can show its sessions, its
	// part in handoffs, and who holds references to its objects.
	HideActivity bool

	// ServerInterceptors wrap the methods of this node's objects, and ClientInterceptors wrap the
	// calls that it sends: see package vat. They see the calls of `vatnode call`, but not the internal calls of nodes and
	// commands, such as those for names.
	ServerInterceptors []vat.ServerInterceptor
	ClientInterceptors []vat.ClientInterceptor

	// CallHooks see the same calls as ClientInterceptors, and cost less.
	CallHooks []vat.CallHook
}

// A ConfigError says which settings are wrong, and what to do about each.
type ConfigError struct {
	problems setting.Error
	name     func(field string) string // Config.SettingName; may be nil
}

// Error implements error. It names settings as Config.SettingName does.
func (e *ConfigError) Error() string {
	if e.name != nil {
		return e.Text(e.name)
	}
	return "vatwork: " + e.Text(setting.FieldName)
}

// Text returns a line for each problem. name returns what the reader calls a field of Config, such as a flag.
func (e *ConfigError) Text(name func(field string) string) string { return e.problems.Text(name) }

// Unwrap returns the causes.
func (e *ConfigError) Unwrap() []error { return e.problems.Unwrap() }

// Validate checks the settings, and the files that they name. Its *ConfigError lists all wrong settings.
func (c Config) Validate() error {
	_, _, err := c.complete()
	return c.explain(err)
}

// explain turns an error about settings into a *ConfigError, and returns other errors unchanged.
func (c *Config) explain(err error) error {
	if e, ok := errors.AsType[*setting.Error](err); ok {
		return &ConfigError{*e, c.SettingName}
	}
	return err
}

// settingName returns what operators call a field.
func (c *Config) settingName(field string) string {
	if c.SettingName == nil {
		return setting.FieldName(field)
	}
	return c.SettingName(field)
}

// complete checks c and the files that it names. The result has the defaults, absolute paths, and IP addresses.
func (c Config) complete() (Config, datadir.Lists, error) {
	c.Listen = cmp.Or(c.Listen, "127.0.0.1:0")
	c.Gossip = cmp.Or(c.Gossip, "127.0.0.1:0")
	c.Grace = cmp.Or(c.Grace, 10*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if err := c.makeAbsolute(); err != nil {
		return c, datadir.Lists{}, err
	}
	if err := c.validate(); err != nil {
		return c, datadir.Lists{}, err
	}
	lists, err := c.readFiles()
	return c, lists, err
}

// makeAbsolute keeps the paths of c valid when the program changes directory. Package transport does the same for socket
// paths.
func (c *Config) makeAbsolute() error {
	for field, path := range map[string]*string{
		"{Data}": &c.Data, "{GossipKey}": &c.GossipKey, "{Allow}": &c.Allow, "{HTTPToken}": &c.HTTPToken,
		"{HTTPCert}": &c.HTTPCert, "{HTTPKey}": &c.HTTPKey, "{HTTPClientCA}": &c.HTTPClientCA,
	} {
		if *path == "" {
			continue
		}
		absolute, err := filepath.Abs(*path)
		if err != nil {
			return setting.Errorf(field+" %s: %w", *path, err)
		}
		*path = absolute
	}
	return nil
}

// readFiles reads the gossip keys and the allowed vats, and checks the files for the live page.
func (c *Config) readFiles() (datadir.Lists, error) {
	lists, err := c.access().Read()
	if err != nil {
		return datadir.Lists{}, err
	}
	_, tokenErr := c.pageAccess().ReadToken()
	_, tlsErr := c.pageAccess().LoadTLS()
	return lists, setting.Join(tokenErr, tlsErr)
}

func (c *Config) access() datadir.Access {
	return datadir.Access{GossipKey: c.GossipKey, Allow: c.Allow, IsOpen: c.Open, IsLoose: c.LooseModes}
}

func (c *Config) pageAccess() webserver.Access {
	return webserver.Access{
		Token: c.HTTPToken, Cert: c.HTTPCert, Key: c.HTTPKey, ClientCA: c.HTTPClientCA, IsLoose: c.LooseModes, Logger: c.Logger,
	}
}

// clusterName matches names that can be a part of a path on all systems.
var clusterName = regexp.MustCompile(`^[a-z0-9-]{0,64}$`)

// validate checks all settings that need no file, and resolves the addresses.
func (c *Config) validate() error {
	var found []error
	bad := func(text string, args ...any) { found = append(found, setting.Errorf(text, args...)) }
	if c.Name == "" {
		bad("{Name} is missing: the node needs one that no other member has")
	} else if len(c.Name) > 64 || strings.ContainsFunc(c.Name, func(r rune) bool { return r <= ' ' || r > '~' || r == '/' }) {
		bad("{Name} %q: want at most 64 visible ASCII characters without /", c.Name)
	}
	if !clusterName.MatchString(c.Cluster) {
		bad("{Cluster} %q: want at most 64 lower-case letters, digits and dashes", c.Cluster)
	}
	if c.Data == "" {
		bad("{Data} is missing: the node needs a folder of its own")
	}
	if slices.ContainsFunc(c.Schemas, func(f func(*schemas.Registry)) bool { return f == nil }) {
		bad("{Schemas} has a function that is nil: give it RegisterSchema of the package that capnpc-go has generated")
	}
	if err := c.Limits.Validate(); err != nil {
		bad("{Limits}: %w", err)
	}
	if c.Open && c.Allow != "" {
		bad("{Allow} and {Open}: give one; with {Open} any vat may connect")
	}
	var err error
	if !strings.HasPrefix(c.Listen, "unix:") {
		if c.Listen, err = c.resolve("{Listen}", c.Listen); err != nil {
			found = append(found, err)
		}
	}
	if c.Gossip, err = c.resolve("{Gossip}", c.Gossip); err != nil {
		found = append(found, err)
	} else if host, port, _ := net.SplitHostPort(c.Gossip); net.ParseIP(host).IsUnspecified() {
		own, err := soleAddress(net.InterfaceAddrs())
		if err != nil {
			bad("{Gossip} %s: other members use this address, so give one by which they reach this machine: %w", c.Gossip, err)
		}
		c.Gossip = net.JoinHostPort(own, port)
	}
	for _, seed := range c.Join {
		// A host need not resolve yet.
		host, port, err := net.SplitHostPort(seed)
		if err == nil {
			_, err = strconv.ParseUint(port, 10, 16)
		}
		if err != nil || host == "" {
			bad("{Join} %s: want the host and port of a member's gossip, such as 127.0.0.1:7946", seed)
		} else if ip, err := netip.ParseAddr(host); err == nil {
			found = append(found, c.checkLoopback("{Join}", seed, ip.AsSlice()))
		}
	}
	return setting.Join(append(found, c.validatePages())...)
}

// validatePages checks the addresses of the web servers.
func (c *Config) validatePages() error {
	var found []error
	if c.HTTP == "" && (c.HTTPToken != "" || c.HTTPCert != "" || c.HTTPKey != "" || c.HTTPClientCA != "") {
		found = append(found, setting.Errorf("{HTTP} is missing: {HTTPToken}, {HTTPCert}, {HTTPKey} and {HTTPClientCA} are for the page at that address"))
	}
	for _, web := range []struct{ setting, address string }{{"{HTTP}", c.HTTP}, {"{Metrics}", c.Metrics}, {"{Health}", c.Health}} {
		if web.address == "" {
			continue
		}
		at, err := net.ResolveTCPAddr("tcp", web.address)
		if err != nil {
			found = append(found, invalidAddress(web.setting, web.address, err))
		} else if web.setting == "{HTTP}" && !at.IP.IsLoopback() && c.HTTPToken == "" && c.HTTPClientCA == "" {
			found = append(found, setting.Errorf("{HTTP} %s is not loopback: give {HTTPToken}, or {HTTPClientCA}, because the page is not for everybody", c.HTTP))
		}
	}
	return setting.Join(found...)
}

// invalidAddress returns the error of an address that does not resolve.
func invalidAddress(field, address string, err error) error {
	if _, is := errors.AsType[*net.AddrError](err); is {
		return setting.Errorf(field+" %s: %w: want a host and a port, such as 127.0.0.1:8080", address, err)
	}
	return setting.Errorf(field+" %s: %w", address, err)
}

// resolve returns an address to listen on with the IP address of its host.
func (c *Config) resolve(field, address string) (string, error) {
	at, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return address, invalidAddress(field, address, err)
	}
	if at.IP == nil {
		at.IP = net.IPv4zero
	}
	return at.String(), c.checkLoopback(field, address, at.IP)
}

// checkLoopback refuses an address beyond this machine, unless a setting says who may connect.
func (c *Config) checkLoopback(field, address string, ip net.IP) error {
	if ip.IsLoopback() || c.GossipKey != "" || c.Open {
		return nil
	}
	return setting.Errorf(field+" %s is not loopback, and nodes on other machines need the same gossip key: "+
		"give {GossipKey}, or {Open} to let any vat connect", address)
}

// isLocal reports whether the node joins the other nodes of this user on this machine.
func (c *Config) isLocal() bool { return len(c.Join) == 0 && c.GossipKey == "" && !c.Open }

// soleAddress returns the only address at which others can reach this machine. IPv6 addresses count only if there is no
// IPv4 address. all and err are the results of net.InterfaceAddrs.
func soleAddress(all []net.Addr, err error) (string, error) {
	if err != nil {
		return "", err
	}
	var four, six []string
	for _, a := range all {
		n, ok := a.(*net.IPNet)
		switch {
		case !ok || !n.IP.IsGlobalUnicast():
		case n.IP.To4() != nil:
			four = append(four, n.IP.String())
		default:
			six = append(six, n.IP.String())
		}
	}
	found := four
	if len(four) == 0 {
		found = six
	}
	switch len(found) {
	case 0:
		return "", errors.New("it has none but loopback")
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("it has %s", strings.Join(found, ", "))
}
