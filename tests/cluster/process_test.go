//go:build linux

package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/vatwork/vatwork/transport"
)

// A process controls the node of a host.
type process struct {
	setup
	program string // a build of these tests; "" for the one that runs
	host    namespace
	id      transport.VatID
	cmd     *exec.Cmd
	orders  *json.Encoder
	reports *json.Decoder
}

// start starts the process and waits until its node has started.
func (p *process) start() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(filepath.Join(p.Folder, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	p.cmd = exec.Command(cmp.Or(p.program, self))
	// Each host has one core. With more, a hundred processes would spend more time on waking each other's threads.
	p.cmd.Env = append(os.Environ(), asNode+"=1", "GOMAXPROCS=1")
	p.cmd.Stderr = log
	in, err := p.cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := p.host.do(p.cmd.Start); err != nil {
		return err
	}
	p.orders, p.reports = json.NewEncoder(in), json.NewDecoder(out)
	r, err := p.ask(p.setup)
	p.id = r.ID
	return err
}

// ask sends an order, or the setup, and returns the report. A node answers within patience.
func (p *process) ask(o any) (r report, err error) {
	if err := p.orders.Encode(o); err != nil {
		return r, fmt.Errorf("%s: %w", p.Name, err)
	}
	if err := p.reports.Decode(&r); err != nil {
		return r, fmt.Errorf("%s does not answer %+v: %w", p.Name, o, err)
	}
	if r.Err != "" {
		return r, fmt.Errorf("%s: %s", p.Name, r.Err)
	}
	return r, nil
}

// stop ends the node gracefully.
func (p *process) stop() error {
	_, err := p.ask(order{Stop: true})
	return errors.Join(err, p.cmd.Wait())
}

// kill ends the process by SIGKILL.
func (p *process) kill() {
	if p.cmd == nil || p.cmd.Process == nil {
		return
	}
	_ = p.cmd.Process.Kill() // It may have ended.
	_ = p.cmd.Wait()
}
