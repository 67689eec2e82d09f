package settings

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/vatwork/vatwork"
)

// load loads settings from a command line, an environment and the text of a file.
func load(t *testing.T, args []string, env map[string]string, file string) (vatwork.Config, error) {
	t.Helper()
	flags := pflag.NewFlagSet("run", pflag.ContinueOnError)
	s := Define(flags, vatwork.Config{})
	if file != "" {
		path := filepath.Join(t.TempDir(), "c.toml")
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append(slices.Clone(args), "--config", path)
	}
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	return s.load(listed(env))
}

func listed(env map[string]string) (all []string) {
	for name, value := range env {
		all = append(all, name+"="+value)
	}
	return all
}

func TestPrecedence(t *testing.T) {
	file := `
name = "file"
data = "file"
grace = "3s"
join = ["127.0.0.1:1", "127.0.0.1:2"]
open = true`
	c, err := load(t, []string{"--name", "flag"}, map[string]string{"VATNODE_NAME": "env", "VATNODE_DATA": "env"}, file)
	if err != nil {
		t.Fatal(err)
	}
	if c.Name != "flag" || c.Data != "env" || c.Grace != 3*time.Second || !c.Open || !slices.Equal(c.Join, []string{"127.0.0.1:1", "127.0.0.1:2"}) {
		t.Errorf("%+v", c)
	}
	if c, err = load(t, nil, map[string]string{"VATNODE_JOIN": "127.0.0.1:3,127.0.0.1:4"}, file); err != nil || len(c.Join) != 2 || c.Join[1] != "127.0.0.1:4" {
		t.Errorf("%+v, %v", c, err)
	}
}

// The example file works, and shows all settings.
func TestExample(t *testing.T) {
	text, err := os.ReadFile("../cmd/node/vatnode.toml")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"as it is": string(text), "saved by Notepad": "\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n"),
	} {
		if c, err := load(t, nil, nil, text); err != nil || c.Name != "alice" || c.Gossip != "127.0.0.1:7946" || len(c.Join) != 2 {
			t.Errorf("%s: %+v, %v", name, c, err)
		}
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	Define(flags, vatwork.Config{})
	flags.VisitAll(func(f *pflag.Flag) {
		if isSetting(f) && !strings.Contains("\n"+string(text), "\n"+f.Name+" = ") && !strings.Contains(string(text), "\n# "+f.Name+" = ") {
			t.Errorf("the example does not show %s", f.Name)
		}
	})
}

func TestWrongSettings(t *testing.T) {
	good := []string{"--name", "n", "--data", "d"}
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("short\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what string
		args []string
		env  map[string]string
		file string
		says []string
	}{
		{what: "nothing", says: []string{"--name is missing", "--data is missing"}},
		{what: "a name with a slash", args: []string{"--name", "a/b", "--data", "d"}, says: []string{`--name "a/b"`}},
		{what: "not loopback", args: append(good, "--listen", "192.0.2.1:1"), says: []string{"--listen 192.0.2.1:1 is not loopback", "--gossip-key"}},
		{what: "all interfaces", args: append(good, "--listen", ":1"), says: []string{"--listen :1 is not loopback"}},
		{what: "no port", args: append(good, "--listen", "127.0.0.1"), says: []string{"--listen 127.0.0.1:", "missing port"}},
		{what: "join without a port", args: append(good, "--join", "no-such-host.invalid"), says: []string{"--join no-such-host.invalid: want the host and port"}},
		{what: "open and a list", args: append(good, "--open", "--allow", "x"), says: []string{"--allow and --open"}},
		{what: "no such list", args: append(good, "--allow", "no/such/file"), says: []string{"--allow", "no/such/file"}},
		{what: "a bad gossip key", args: append(good, "--gossip-key", key), says: []string{"--gossip-key", "base64"}},
		{what: "a bad list", args: append(good, "--allow", key), says: []string{"--allow", "line 1", `"short" is no vat id`, "vatnode id"}},
		{what: "a bad variable", args: good, env: map[string]string{"VATNODE_GRACE": "soon"}, says: []string{"VATNODE_GRACE=soon"}},
		{what: "a variable with a typing error", args: good, env: map[string]string{"VATNODE_GOSIP_KEY": "x"}, says: []string{"VATNODE_GOSIP_KEY is no setting; did you mean VATNODE_GOSSIP_KEY?"}},
		{what: "a port that no setting has", args: good, env: map[string]string{"VATNODE_HTTP_PORT": "8080"}, says: []string{"VATNODE_HTTP_PORT is no setting"}},
		{what: "a bad line", args: good, file: `grace = "soon"`, says: []string{"grace", "soon"}},
		{what: "a bad key", args: good, file: `graze = "1s"`, says: []string{`"graze" is no setting`}},
		{what: "a list for one value", args: []string{"--data", "d"}, file: `name = ["a", "b"]`, says: []string{`c.toml: "name" is a list, want one value`}},
		{what: "no TOML", args: good, file: `grace: 1s`, says: []string{"--config"}},
		{what: "a log that nobody reads", args: append(good, "--log-format", "xml", "--log-level", "loud"), says: []string{"--log-format", "--log-level"}},
		{what: "a bad size", args: good, env: map[string]string{"VATNODE_PEER_MEMORY": "1GB"}, says: []string{"VATNODE_PEER_MEMORY=1GB", "512MiB"}},
		{what: "negative grace", args: append(good, "--grace", "-1s"), says: []string{"--grace"}},
	} {
		t.Run(c.what, func(t *testing.T) {
			_, err := load(t, c.args, c.env, c.file)
			for _, text := range c.says {
				if err == nil || !strings.Contains(err.Error(), text) {
					t.Errorf("%v; want it to say %q", err, text)
				}
			}
		})
	}
}

// The name of a Kubernetes service resolves once its first pod is ready.
func TestJoinNeedNotResolve(t *testing.T) {
	if _, err := load(t, []string{"--name", "n", "--data", "d", "--join", "no-such-host.invalid:1"}, nil, ""); err != nil {
		t.Error(err)
	}
}

func TestSize(t *testing.T) {
	for text, want := range map[string]int{"4GiB": 4 << 30, "512MiB": 512 << 20, "2000KiB": 2000 << 10, "1048577": 1<<20 + 1, "512": 0, "64KiB": 0, "1.5GiB": 0, "-1MiB": 0, "0": 0, "9999999999GiB": 0} {
		var got size
		if err := got.Set(text); int(got) != want || (err == nil) != (want > 0) {
			t.Errorf("Set(%q) = %v, and sets %d bytes, want %d", text, err, got, want)
		}
		if want > 0 && got.String() != text {
			t.Errorf("String() = %q, want %q", got.String(), text)
		}
	}
}

func TestEndlessConfig(t *testing.T) {
	if _, err := readFile("/dev/zero"); err == nil || !strings.Contains(err.Error(), "larger than") {
		t.Errorf("readFile(/dev/zero) = %v, want a refusal", err)
	}
}

// servicesOfKubernetes are the variables of Services that are called vatnode, vatnode-http and vatnode-gossip.
var servicesOfKubernetes = map[string]string{
	"VATNODE_SERVICE_HOST": "10.0.0.6", "VATNODE_SERVICE_PORT": "4711", "VATNODE_PORT": "tcp://10.0.0.6:4711",
	"VATNODE_HTTP_SERVICE_HOST": "10.0.0.7", "VATNODE_HTTP_SERVICE_PORT": "80", "VATNODE_HTTP_SERVICE_PORT_HTTP": "80",
	"VATNODE_HTTP_PORT": "tcp://10.0.0.7:80", "VATNODE_HTTP_PORT_80_TCP": "tcp://10.0.0.7:80",
	"VATNODE_HTTP_PORT_80_TCP_PROTO": "tcp", "VATNODE_HTTP_PORT_80_TCP_PORT": "80", "VATNODE_HTTP_PORT_80_TCP_ADDR": "10.0.0.7",
	"VATNODE_GOSSIP_SERVICE_HOST": "fd00::8", "VATNODE_GOSSIP_SERVICE_PORT": "7946", "VATNODE_GOSSIP_PORT": "udp://[fd00::8]:7946",
	"VATNODE_GOSSIP_PORT_7946_UDP": "udp://[fd00::8]:7946", "VATNODE_GOSSIP_PORT_7946_UDP_ADDR": "fd00::8",
}

func TestServicesOfKubernetes(t *testing.T) {
	good := []string{"--name", "n", "--data", "d"}
	if _, err := load(t, good, servicesOfKubernetes, ""); err != nil {
		t.Errorf("with the variables of all Services: %v", err)
	}
	for name, value := range servicesOfKubernetes {
		if _, err := load(t, good, map[string]string{name: value}, ""); err != nil {
			t.Errorf("with %s alone: %v", name, err)
		}
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	Define(flags, vatwork.Config{})
	flags.VisitAll(func(f *pflag.Flag) {
		if hasServiceForm(Variable(f.Name), "tcp://10.0.0.6:4711") {
			t.Errorf("a Service of Kubernetes can set %s, the variable of --%s", Variable(f.Name), f.Name)
		}
	})
}

// A program has a flag --port, and Kubernetes sets its variable for a Service.
func TestServiceWithNameOfSetting(t *testing.T) {
	own := flag.NewFlagSet("chat", flag.ContinueOnError)
	port := own.Int("port", 8000, "")
	for name, value := range servicesOfKubernetes {
		t.Setenv(name, value)
	}
	var log bytes.Buffer
	if _, code := parse([]string{"chat"}, own, vatwork.Config{Name: "chat", Data: "d"}, &log, &log); code != goOn || *port != 8000 {
		t.Errorf("parse() ends with code %d and port %d, want to go on with 8000:\n%s", code, *port, &log)
	}
	if !strings.Contains(log.String(), "VATNODE_PORT") || !strings.Contains(log.String(), "enableServiceLinks") {
		t.Errorf("the log does not say what was ignored, and what to do:\n%s", &log)
	}
	t.Setenv("VATNODE_PORT", "9000") // in the manifest of the pod
	if _, code := parse([]string{"chat"}, own, vatwork.Config{Name: "chat", Data: "d"}, &log, &log); code != goOn || *port != 9000 {
		t.Errorf("parse() ends with code %d and port %d, want to go on with 9000", code, *port)
	}
}

// A program gets the settings of its node, and flags of its own, in one call.
func TestParse(t *testing.T) {
	own := flag.NewFlagSet("chat", flag.ContinueOnError)
	room, loud := own.String("room", "lobby", "the room to open"), own.Bool("loud", false, "")
	t.Setenv("VATNODE_ROOM", "garden")
	defaults := vatwork.Config{Name: "chat", Data: "data/chat", Grace: -1, HideSchemas: true}
	var stdout, stderr bytes.Buffer
	cfg, code := parse([]string{"/bin/chat", "--data", "elsewhere", "--loud", "--log-format", "json", "guest"}, own, defaults, &stdout, &stderr)
	if code != goOn || cfg.Name != "chat" || cfg.Data != "elsewhere" || cfg.Grace != -1 || !cfg.HideSchemas || cfg.LooseModes {
		t.Errorf("parse() = %+v, %d\n%s", cfg, code, &stderr)
	}
	if *room != "garden" || !*loud || !own.Parsed() || !slices.Equal(own.Args(), []string{"guest"}) {
		t.Errorf("the program has --room %s, --loud %v, and the arguments %q", *room, *loud, own.Args())
	}
	if cfg.Logger.Info("hello"); !strings.Contains(stderr.String(), `"msg":"hello"`) {
		t.Errorf("the log is %s, want JSON", &stderr)
	}
}

// Parse takes the command lines that flag.Parse takes.
func TestParseOneDash(t *testing.T) {
	for args, want := range map[string]string{ // -region, -verbose, -v, -n, -name and the arguments
		"-region north":             "north false false  chat []",
		"-region=north -verbose a":  "north true false  chat [a]",
		"-verbose=false -name shop": " false false  shop []",
		"-region -verbose":          "-verbose false false  chat []",
		"--region -name -v":         "-name false true  chat []",
		"-v -- -region north":       " false true  chat [-region north]",
		"-n -region -":              " false false -region chat [-]",
		"-vn -region":               " false true -region chat []",
		"-n5 -region north":         "north false false 5 chat []",
		"-region -- -verbose":       "-- true false  chat []",
	} {
		own := flag.NewFlagSet("chat", flag.ContinueOnError)
		region, verbose, v, n := own.String("region", "", ""), own.Bool("verbose", false, ""), own.Bool("v", false, ""), own.String("n", "", "")
		var out bytes.Buffer
		cfg, _ := parse(strings.Fields("chat "+args), own, vatwork.Config{Name: "chat", Data: "d"}, &out, &out)
		if got := fmt.Sprintf("%s %v %v %s %s %v", *region, *verbose, *v, *n, cfg.Name, own.Args()); got != want {
			t.Errorf("chat %s: got %q, want %q\n%s", args, got, want, &out)
		}
	}
}

func TestAdvertise(t *testing.T) {
	args := []string{"--name", "a", "--data", "d", "--open", "--listen", ":4711", "--gossip", ":7946"}
	c, err := load(t, args, map[string]string{"VATNODE_ADVERTISE": "shop.example:1"}, `advertise-gossip = "192.0.2.1:2"`)
	if err != nil || c.Advertise != "shop.example:1" || c.AdvertiseGossip != "192.0.2.1:2" {
		t.Errorf("got %q, %q and %v", c.Advertise, c.AdvertiseGossip, err)
	}
	for wrong, says := range map[string]string{
		"--advertise 192.0.2.1":                                 "--advertise 192.0.2.1: want the host and port",
		"--advertise :4711":                                     "--advertise :4711: want the host and port",
		"--advertise 0.0.0.0:4711":                              "--advertise 0.0.0.0:4711: want",
		"--advertise 192.0.2.1:0":                               "--advertise 192.0.2.1:0: want",
		"--advertise tcp://shop:1":                              "--advertise tcp://shop:1: want",
		"--advertise 192.0.2.1:1 --listen :0":                   "--listen :0 picks a free one",
		"--advertise-gossip [::]:7946":                          "--advertise-gossip [::]:7946: want",
		"--advertise-gossip 192.0.2.1:2":                        "--advertise is missing",
		"--advertise-gossip 192.0.2.1:2 --gossip :0":            "--gossip :0 picks a free one",
		"--advertise 192.0.2.1:1 --open=false --listen [::1]:1": "--advertise 192.0.2.1:1 is not loopback",
	} {
		if _, err := load(t, slices.Concat(args, strings.Fields(wrong)), nil, ""); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: got %v, want %q", wrong, err, says)
		}
	}
}

func TestParseEnds(t *testing.T) {
	for _, tt := range []struct {
		args           string
		code           int
		stdout, stderr string // what they say
	}{
		{"chat --help", exitOK, "--gossip-key", ""},
		{"chat --check", exitOK, "ok\n", ""},
		{"chat --check --data /dev/null/x", exitBad, "", "chat: --data: "},
		{"chat -check", exitOK, "ok\n", ""},
		{"chat -help", exitOK, "--gossip-key", ""},
		{"chat -h", exitOK, "--gossip-key", ""},
		{"chat -jion x", exitUse, "", "unknown flag: --jion"},
		{"chat --jion x", exitUse, "", "unknown flag: --jion"},
		{"chat --listen 192.0.2.1:1", exitUse, "", "chat: --listen 192.0.2.1:1 is not loopback"},
	} {
		var stdout, stderr bytes.Buffer
		own := flag.NewFlagSet("chat", flag.ContinueOnError)
		defaults := vatwork.Config{Name: "chat", Data: filepath.Join(t.TempDir(), "data")}
		_, code := parse(strings.Fields(tt.args), own, defaults, &stdout, &stderr)
		if code != tt.code || !strings.Contains(stdout.String(), tt.stdout) || !strings.Contains(stderr.String(), tt.stderr) ||
			(tt.stderr == "") != (stderr.Len() == 0) {
			t.Errorf("%s: code %d, want %d with %q and %q, got\n%s%s", tt.args, code, tt.code, tt.stdout, tt.stderr, &stdout, &stderr)
		}
	}
}

func TestLimits(t *testing.T) {
	args := []string{"--name", "a", "--data", "d"}
	if c, err := load(t, args, nil, "max-sessions = 50000"); err != nil || c.Limits.Sessions != 50000 {
		t.Errorf("got %d sessions, %v, want 50000", c.Limits.Sessions, err)
	}
	_, err := load(t, append(args, "--max-sessions", "-1"), nil, "")
	if want := "--max-sessions -1: want 1 or more"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	defaults := vatwork.Config{Name: "a", Data: "d"}
	defaults.Limits.Calls = -1
	_, err = Define(pflag.NewFlagSet("run", pflag.ContinueOnError), defaults).load(nil)
	if err == nil || !strings.Contains(err.Error(), "Limits.Calls") || strings.Contains(err.Error(), "--") {
		t.Errorf("got %v, want an error that names the field and no flag", err)
	}
}
