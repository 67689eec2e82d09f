//go:build linux

package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/pg"
)

// A container runs a service of the bank's Compose file as a process, in a namespace behind a NAT.
type container struct {
	Environment map[string]string
	Ports       []string

	name, folder string
	inside       namespace
	process      *exec.Cmd
}

// readContainers returns the nodes in the Compose file.
func readContainers(t *testing.T) (all []*container) {
	text, err := os.ReadFile("../../examples/bank/compose.yaml")
	require(t, err)
	var file struct{ Services map[string]*container }
	require(t, yaml.Unmarshal(text, &file))
	delete(file.Services, "postgres")
	for _, name := range slices.Sorted(maps.Keys(file.Services)) {
		c := file.Services[name]
		c.name, all = name, append(all, c)
	}
	return all
}

// attach puts c behind a router, which publishes c's ports at its public address, as Docker does. No other router has
// a route to c's own address.
func (c *container) attach(t *testing.T, router namespace, public string, subnet int) {
	var err error
	c.inside, err = newNamespace()
	require(t, err)
	t.Cleanup(func() { c.inside.file.Close() })
	link, gateway, private := fmt.Sprint("inner", subnet), fmt.Sprintf("172.17.%d.1", subnet), fmt.Sprintf("172.17.%d.2", subnet)
	require(t, router.ip(fmt.Sprintf("link add %s type veth peer name eth0 netns /proc/%d/fd/%d", link, os.Getpid(), c.inside.file.Fd()),
		"address add "+gateway+"/24 dev "+link, "link set "+link+" up"))
	require(t, c.inside.ip("link set lo up", "link set eth0 up", "address add "+private+"/24 dev eth0", "route add default via "+gateway))
	rules := []string{
		"add table ip nat",
		"add chain ip nat in { type nat hook prerouting priority dstnat; }",
		"add chain ip nat out { type nat hook postrouting priority srcnat; }",
		"add rule ip nat out ip saddr " + private + " masquerade",
	}
	for _, published := range c.Ports {
		published, protocol, hasProtocol := strings.Cut(published, "/")
		if !hasProtocol {
			protocol = "tcp"
		}
		if ports := strings.Split(published, ":"); len(ports) == 2 { // Others are only for the machine itself.
			rules = append(rules, fmt.Sprintf("add rule ip nat in ip daddr %s %s dport %s dnat to %s:%s", public, protocol, ports[0], private, ports[1]))
		}
	}
	require(t, router.do(func() error {
		nft := exec.Command("nft", "-f", "-")
		nft.Stdin, nft.Stderr = strings.NewReader(strings.Join(rules, "\n")+"\n"), t.Output()
		if err := nft.Run(); err != nil {
			return err
		}
		return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0)
	}))
	for name, value := range c.Environment {
		c.Environment[name] = regexp.MustCompile(`\$\{HOST_IP[^}]*\}`).ReplaceAllString(value, public)
	}
}

func (c *container) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(c.folder, program), args...)
	for name, value := range c.Environment {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

func (c *container) start(t *testing.T) {
	log, err := os.OpenFile(filepath.Join(c.folder, c.name+".log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	require(t, err)
	defer log.Close()
	c.process = c.command("bank")
	c.process.Stderr = log
	startIn(t, c.inside, c.process)
}

// await runs vatnode in the container until it succeeds, and its output has a text n times.
func (c *container) await(t *testing.T, n int, text string, args ...string) {
	t.Helper()
	for until := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		out, err := c.command("vatnode", args...).CombinedOutput()
		if err == nil && bytes.Count(out, []byte(text)) == n {
			return
		} else if time.Now().After(until) {
			t.Fatalf("vatnode %s in %s: %v, want %d times %q:\n%s", args, c.name, err, n, text, out)
		}
	}
}

// deposit pays a cent into an account through the container's API, and returns the reply.
func (c *container) deposit(t *testing.T, account, key string) string {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(_ context.Context, network, address string) (conn net.Conn, err error) {
		err = c.inside.do(func() (err error) { conn, err = net.Dial(network, address); return err })
		return conn, err
	}}}
	for until := time.Now().Add(time.Minute); ; {
		r, err := http.NewRequest("POST", "http://127.0.0.1:8000/accounts/"+account+"/bookings", strings.NewReader(`{"cents": 1}`))
		require(t, err)
		r.Header.Set("Idempotency-Key", key)
		response, err := client.Do(r)
		require(t, err)
		reply, _ := io.ReadAll(response.Body)
		if response.Body.Close(); response.StatusCode != http.StatusServiceUnavailable || time.Now().After(until) {
			return strings.TrimSpace(string(reply))
		}
	}
}

// TestHostsBehindNAT runs the nodes of the Compose file with its settings and port mappings, but without Docker. They form
// a cluster, hand references off, share durable objects, and survive restarts.
func TestHostsBehindNAT(t *testing.T) {
	longtests.Only(t)
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("skipped: the command nft is missing (Debian: nftables)")
	}
	if os.Geteuid() != 0 {
		t.Skip("skipped: PostgreSQL can't run as the root of a user namespace, so this needs real root")
	}
	for name, routers := range map[string]int{"one NAT each": 3, "one Docker host": 1} {
		t.Run(name, func(t *testing.T) {
			w, missing := findNetwork(t, 3)
			if missing != nil {
				t.Skip(missing)
			}
			server := pg.New(t)
			t.Cleanup(server.Remove)
			require(t, server.Create())
			folder := newClusterFolder(t)
			if out, err := exec.Command("go", "build", "-o", folder, "../../cmd/vatnode", "../../examples/bank").CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			all := readContainers(t)
			var seeds []string
			for i, c := range all {
				c.attach(t, w.hosts[i%routers], address(i%routers), i/routers) // With a NAT each, all have the same private address.
				seeds = append(seeds, c.Environment["VATNODE_ADVERTISE_GOSSIP"])
			}
			for _, c := range all {
				c.folder = folder
				maps.Copy(c.Environment, map[string]string{
					"VATNODE_DATA": filepath.Join(folder, c.name), "VATNODE_GOSSIP_KEY": folder + "/key", "VATNODE_DATABASE": server.Address(),
				})
				if routers > 1 {
					c.Environment["VATNODE_JOIN"] = strings.Join(seeds, ",")
				}
			}
			checkBehindNAT(t, all)
		})
	}
}

func checkBehindNAT(t *testing.T, all []*container) {
	logs := func() (text string) {
		for _, c := range all {
			log, _ := os.ReadFile(filepath.Join(c.folder, c.name+".log"))
			text += c.name + ":\n" + string(log)
		}
		return text
	}
	defer func() {
		if t.Failed() {
			t.Log(logs())
		}
	}()
	for _, c := range all {
		check := c.command("bank", "--check")
		check.Stderr = t.Output()
		require(t, c.inside.do(check.Run))
		c.start(t)
	}
	round := 0
	works := func() {
		for i, c := range all {
			c.await(t, 3, "alive", "members")
			c.await(t, 0, "starting", "health")
			// The benchmark fails unless the reference leads straight to the host.
			c.await(t, 0, "error", "bench", "handoff", "--for", "20ms", "--callers", "2", "--introducer", all[(i+1)%3].name, "--host", all[(i+2)%3].name)
		}
		round++
		for account := range 20 {
			if got := all[account%3].deposit(t, fmt.Sprint(account), fmt.Sprint(round)); got != fmt.Sprintf(`{"balance":%d}`, round) {
				t.Fatalf("round %d, account %d: got %s", round, account, got)
			}
		}
	}
	works()
	time.Sleep(5 * time.Second) // Each node probes the others.
	if text := logs(); strings.Contains(text, "member failed") || strings.Contains(text, "UDP") {
		t.Error("gossip doesn't pass the NAT")
	}
	for i, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		require(t, all[i].process.Process.Signal(signal))
		if err := all[i].process.Wait(); err != nil && signal == syscall.SIGTERM {
			t.Errorf("%s has ended with %v", all[i].name, err)
		}
		all[i].start(t)
		works()
	}
}
