package settings

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/vat"
)

// Settings are the settings of a node, and of its log.
type Settings struct {
	// Check is set by --check: the program should report the result of vatwork.Config.Check, and exit.
	Check bool

	// Log is where the log goes. nil means os.Stderr.
	Log io.Writer

	flags       *pflag.FlagSet
	node        vatwork.Config
	strictModes bool
	path        string // of the file
	logFormat   string
	logLevel    string
}

// Define defines the flags of a node in flags. defaults has the values of settings that nobody changes. If defaults has a
// Logger, there are no flags for the log.
func Define(flags *pflag.FlagSet, defaults vatwork.Config) *Settings {
	s := &Settings{flags: flags, node: defaults, logFormat: "text", logLevel: "info"}
	c := &s.node
	c.Limits.PeerBytes = cmp.Or(c.Limits.PeerBytes, vat.DefaultLimits().PeerBytes)
	flags.StringVar(&c.Name, "name", c.Name, "member name, unique in the cluster: visible ASCII without /, at most 64 bytes")
	flags.StringVar(&c.Cluster, "cluster", c.Cluster, "name of the cluster, the same for all its nodes; keeps several clusters of one user on this machine apart")
	flags.StringVar(&c.Data, "data", c.Data, "folder of the node's key, lock and control socket; made if it is not there")
	flags.StringVar(&c.Listen, "listen", cmp.Or(c.Listen, "127.0.0.1:0"), "where vats connect: host:port or unix:path; port 0 takes a free one")
	flags.StringVar(&c.Gossip, "gossip", cmp.Or(c.Gossip, "127.0.0.1:0"), "where the gossip is sent and received, over UDP and TCP: host:port, or :port if this machine has one address")
	flags.StringSliceVar(&c.Join, "join", c.Join, "gossip addresses of members to find the cluster by, as host:port, separated by commas; one that does not answer, or not resolve, is tried again; without --gossip-key and --open the node finds those of this user on this machine by itself")
	flags.StringVar(&c.GossipKey, "gossip-key", c.GossipKey, "file of the keys that encrypt the gossip, base64, one a line, the first encrypts; by default the nodes of this user share one")
	flags.StringVar(&c.Allow, "allow", c.Allow, "file of the vat ids that may connect besides the members, one a line, as vatnode id prints them")
	flags.BoolVar(&c.Open, "open", c.Open, "let any vat connect, and listen beyond loopback also without --gossip-key")
	flags.BoolVar(&s.strictModes, "strict-modes", !c.LooseModes, "refuse files and folders that other users could change, and keys that they could read")
	flags.DurationVar(&c.Grace, "grace", max(cmp.Or(c.Grace, 10*time.Second), 0), "how long calls in flight may take when the node is told to stop")
	flags.Var((*size)(&c.Limits.PeerBytes), "peer-memory", "how much memory other vats can take at the same time, such as 512MiB or 4GiB; one that asks for more than its share is refused")
	flags.IntVar(&c.Limits.Sessions, "max-sessions", cmp.Or(c.Limits.Sessions, vat.DefaultLimits().Sessions),
		"how many members and clients can be connected at the same time")
	flags.StringVar(&c.Metrics, "metrics", c.Metrics, "serve metrics for Prometheus at http://host:port/metrics")
	flags.StringVar(&c.Health, "health", c.Health, "serve health checks at http://host:port/livez, /readyz and /readyz/NAME; may be the address of --metrics")
	flags.BoolVar(&c.RefuseIntroduced, "refuse-introduced", c.RefuseIntroduced, "keep out programs that a member has given a reference to an object of this node; their calls go through that member")
	flags.BoolVar(&c.HideSchemas, "hide-schemas", c.HideSchemas, "do not tell callers which interfaces an object has, and their schemas")
	flags.BoolVar(&c.HideActivity, "hide-activity", c.HideActivity, "do not tell the live pages of other members about sessions, handoffs and references")
	flags.StringVar(&c.HTTP, "http", c.HTTP, "serve a live page about the node at http://host:port; beyond loopback with --http-token or --http-client-ca; may be the address of --metrics")
	flags.StringVar(&c.HTTPToken, "http-token", c.HTTPToken, "file of a token, which visitors of --http need")
	flags.StringVar(&c.HTTPCert, "http-cert", c.HTTPCert, "file of a certificate in PEM, for https at the address of --http")
	flags.StringVar(&c.HTTPKey, "http-key", c.HTTPKey, "file of the key of --http-cert, in PEM")
	flags.StringVar(&c.HTTPClientCA, "http-client-ca", c.HTTPClientCA, "file of certificates in PEM; visitors of --http whose own ones they have signed need no token")
	if c.Logger == nil {
		flags.StringVar(&s.logFormat, "log-format", s.logFormat, "text or json")
		flags.StringVar(&s.logLevel, "log-level", s.logLevel, "debug, info, warn or error")
	}
	flags.StringVar(&s.path, "config", "", "file of settings, in TOML: the names of the flags, without dashes in front")
	flags.BoolVar(&s.Check, "check", false, "say why the node could not start, and exit")
	return s
}

// isSetting reports whether the environment and the file can set a flag.
func isSetting(flag *pflag.Flag) bool {
	return flag.Name != "config" && flag.Name != "check" && flag.Name != "help"
}

// Load returns the settings, after the flags were parsed. Settings without a flag come from the environment or the file. Load
// checks everything that can be checked without starting the node. The error says what is wrong, and what to do about it.
func (s *Settings) Load() (vatwork.Config, error) { return s.load(os.Environ()) }

func (s *Settings) load(environment []string) (vatwork.Config, error) {
	ignored, err := s.read(environment)
	if err != nil {
		return vatwork.Config{}, err
	}
	cfg := s.node
	cfg.SettingName, cfg.LooseModes = flagFor, !s.strictModes
	if cfg.Grace == 0 {
		cfg.Grace = -1 // 0 means the default there
	}
	var level slog.Level
	wrongLevel := level.UnmarshalText([]byte(s.logLevel))
	if cfg.Logger == nil {
		cfg.Logger = s.logger(level)
	}
	var wrong []error
	if s.node.Grace < 0 {
		wrong = append(wrong, fmt.Errorf("--grace %v: want zero or more", s.node.Grace))
	}
	if s.node.Limits.Sessions < 1 {
		wrong = append(wrong, fmt.Errorf("--max-sessions %d: want 1 or more", s.node.Limits.Sessions))
		cfg.Limits.Sessions = 0 // so that Validate does not report it again
	}
	if s.logFormat != "text" && s.logFormat != "json" {
		wrong = append(wrong, fmt.Errorf("--log-format %q: want text or json", s.logFormat))
	}
	if wrongLevel != nil {
		wrong = append(wrong, fmt.Errorf("--log-level %q: want debug, info, warn or error", s.logLevel))
	}
	if err := errors.Join(errors.Join(wrong...), cfg.Validate(), s.checkFile()); err != nil {
		return vatwork.Config{}, err
	}
	for _, v := range ignored {
		cfg.Logger.Info("a variable is ignored, because Kubernetes sets it for a Service", "variable", v.name, "value", v.value,
			"remedy", "give "+v.flag+", or set enableServiceLinks: false in the pod")
	}
	return cfg, nil
}

func (s *Settings) logger(level slog.Level) *slog.Logger {
	to := s.Log
	if to == nil {
		to = os.Stderr
	}
	options := &slog.HandlerOptions{Level: level}
	if s.logFormat == "json" {
		return slog.New(slog.NewJSONHandler(to, options))
	}
	return slog.New(slog.NewTextHandler(to, options))
}

var capital = regexp.MustCompile(`([a-z])([A-Z])|([A-Z])([A-Z][a-z])`)

// flagFor returns the flag for a field of vatwork.Config.
func flagFor(field string) string {
	switch field {
	case "LooseModes":
		return "--strict-modes=false"
	case "Limits", "Schemas": // Only the program can have set them wrong.
		return "Config." + field
	}
	return "--" + strings.ToLower(capital.ReplaceAllString(field, "$1$3-$2$4"))
}
