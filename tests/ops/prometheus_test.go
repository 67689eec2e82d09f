//go:build unix

package ops

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
)

const pollInterval = 250 * time.Millisecond

// A site is a fresh cluster in real time, and a Prometheus that scrapes it.
type site struct {
	*testing.T
	nodes   *nodetest.Cluster
	targets map[string]string // the metrics address of each node
	address string            // of Prometheus
	alert   string            // under test
}

var nodeNames = []string{"a", "b", "c"}

// newSite scales the rules, so that each of their minutes lasts for the given time.
func newSite(t *testing.T, minute time.Duration) *site {
	prometheus := lookFor(t, "prometheus")
	s := &site{T: t, nodes: nodetest.New(t), targets: map[string]string{}, address: freeAddress(t)}
	var targets []string
	for _, name := range nodeNames {
		s.targets[name] = freeAddress(t)
		targets = append(targets, fmt.Sprintf("%q", s.targets[name]))
	}
	rules := regexp.MustCompile(`\b\d+m\b`).ReplaceAllStringFunc(readRules(t), func(text string) string {
		d, err := time.ParseDuration(text)
		check(t, err)
		return fmt.Sprint((d / time.Minute * minute).Seconds(), "s")
	})
	rules = strings.ReplaceAll(rules, "> 60\n", fmt.Sprintln(">", minute.Seconds()))
	config := fmt.Sprintf(`
global: {scrape_interval: 500ms, evaluation_interval: 500ms}
rule_files: [alerts.yaml]
scrape_configs: [{job_name: vatwork, static_configs: [{targets: [%s]}]}]
`, strings.Join(targets, ", "))
	folder := t.TempDir()
	check(t, os.WriteFile(filepath.Join(folder, "alerts.yaml"), []byte(rules), 0o600))
	check(t, os.WriteFile(filepath.Join(folder, "prometheus.yml"), []byte(config), 0o600))
	var log fixture.Log
	cmd := exec.Command(prometheus, "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+s.address, "--log.level=warn")
	cmd.Dir, cmd.Stderr = folder, &log
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // It reports the signal.
		if t.Failed() {
			t.Log("Prometheus has logged:", &log)
		}
	})
	return s
}

func freeAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer l.Close()
	return l.Addr().String()
}

func (s *site) start(name string) *vatwork.Node {
	return s.nodes.Start(name, func(c *vatwork.Config) { c.Metrics = s.targets[name] })
}

// query returns the labels of the series that an expression selects.
func (s *site) query(expr string) (all []map[string]string, err error) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	response, err := client.Get("http://" + s.address + "/api/v1/query?query=" + url.QueryEscape(expr))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", expr, response.Status)
	}
	var body struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	err = json.NewDecoder(response.Body).Decode(&body)
	for _, series := range body.Data.Result {
		all = append(all, series.Metric)
	}
	return all, err
}

// await waits until an expression selects something.
func (s *site) await(expr string) {
	s.Helper()
	for end := time.Now().Add(3 * time.Minute); ; time.Sleep(pollInterval) {
		all, err := s.query(expr)
		if len(all) > 0 {
			return
		}
		if time.Now().After(end) {
			s.Fatalf("%s is still empty (%v)", expr, err)
		}
	}
}

// awaitScrapes waits until Prometheus has new samples of the nodes.
func (s *site) awaitScrapes(names ...string) {
	s.Helper()
	now := time.Now().Unix() + 1
	for _, name := range names {
		s.await(fmt.Sprintf(`timestamp(vatwork_name_watches{instance=%q}) > %d`, s.targets[name], now))
	}
}

// wantNoAlerts fails if any alert has fired so far.
func (s *site) wantNoAlerts() {
	s.Helper()
	if all, err := s.query(`last_over_time(ALERTS{alertstate="firing"}[1h])`); len(all) > 0 || err != nil {
		s.Fatalf("these alerts have fired: %v (%v)", all, err)
	}
}

// ready is called before a fault.
func (s *site) ready(names ...string) {
	s.Helper()
	s.awaitScrapes(names...)
	s.wantNoAlerts()
}

func (s *site) firing() string {
	return fmt.Sprintf(`ALERTS{alertname=%q, alertstate="firing"}`, s.alert)
}

func (s *site) awaitAlert() {
	s.Helper()
	s.await(s.firing())
}
