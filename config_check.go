package vatwork

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/node/datadir"
	"github.com/vatwork/vatwork/internal/node/setting"
	"github.com/vatwork/vatwork/transport"
)

// Check reports the errors from Start that can be detected in advance: it validates the settings, the files they name
// and the data directory, and briefly listens on each address. It creates nothing and contacts no one. If a node is
// already using the data directory, its addresses may be in use. Warnings about the settings go to Logger.
//
// It also rejects an address in Join that no member can have, which Start only logs.
func (c Config) Check() error {
	cfg, lists, err := c.complete()
	if err != nil {
		return c.explain(err)
	}
	if err := cfg.checkJoinable(); err != nil {
		return cfg.explain(err)
	}
	folder, isRunning, err := datadir.Check(cfg.Data, cfg.LooseModes)
	if err == nil && !isRunning {
		err = control.Check(cfg.Data)
	}
	if err != nil {
		return cfg.explain(err)
	}
	n := &Node{cfg: cfg, log: cfg.Logger, folder: folder}
	err = n.tryAddresses(lists, isRunning)
	n.folder = nil // It has no lock to release.
	return errors.Join(cfg.explain(err), n.tearDown())
}

// checkJoinable reports the addresses in Join that no member can have. A node starts despite them, because the others may work.
func (c *Config) checkJoinable() error {
	var found []error
	for _, address := range c.Join {
		if err := osutil.CheckJoinable(address); err != nil {
			found = append(found, setting.Errorf("{Join} %w", err))
		}
	}
	return setting.Join(found...)
}

// tryAddresses opens the same addresses as start, and in the same order.
func (n *Node) tryAddresses(lists datadir.Lists, isRunning bool) (err error) {
	isWrong := func(err error) bool { return err != nil && !(isRunning && osutil.SaysErrno(err, syscall.EADDRINUSE)) }
	if err := n.listenWeb(); isWrong(err) {
		return err
	}
	n.twoParty, err = n.cfg.twoParty().Listen(func(err error) bool { return !isWrong(err) })
	defer n.twoParty.Close()
	if err != nil {
		return err
	}
	if n.key, err = transport.NewIdentity(); err != nil {
		return err
	}
	addresses := []string{"tcp!127.0.0.1:1"} // in case the running node has the address
	if err := n.listen(1, lists); isWrong(err) {
		return err
	} else if err == nil {
		addresses = n.network.Addrs()
	}
	if err := n.member.Check(addresses); isWrong(err) {
		return err
	}
	return nil
}

// checkListen validates Listen and Advertise.
func (c *ClientConfig) checkListen() (err error) {
	_, port, _ := net.SplitHostPort(c.Listen)
	_, badPort := strconv.ParseUint(port, 10, 16)
	switch {
	case c.Listen == "" && c.Advertise != "":
		err = setting.Errorf("{Advertise} needs {Listen}")
	case c.Listen == "":
	case c.Data != "":
		err = setting.Errorf("{Listen} needs {Nodes}: with {Data}, all calls go through the local node")
	case badPort != nil:
		err = setting.Errorf("{Listen} %s: want a host and a port, such as 192.0.2.1:7100, [2001:db8::1]:7100 or :7100", c.Listen)
	case c.Advertise != "":
		_, err = setting.CheckAdvertised("{Advertise}", c.Advertise, "{Listen}", c.Listen)
	}
	return err
}

func explainClientSetting(err error) error {
	return fmt.Errorf("vatwork: %w", setting.Named(err, func(field string) string { return "ClientConfig." + field }))
}

// explainDial adds to err what to do if nodes have refused the client.
func explainDial(client transport.VatID, err error) error {
	hint, text := "", err.Error() // Errors of nodes arrive as text.
	switch {
	case strings.Contains(text, errcode.NothingPublishedText):
		hint = " (the function that the nodes give to vatwork.PublishFor has no object for this id)"
	case strings.Contains(text, cluster.ErrNotAdmitted.Error()):
		hint = " (to find all names, it needs its id in the file of --allow, or Config.Allow, which nodes read at their start and after vatnode reload; " +
			"a device or customer needs an object of its own: vatwork.PublishFor, or a link: saved.Dial)"
	}
	return fmt.Errorf("vatwork: no node answers the client %s%s: %w", client, hint, err)
}
