package membership

import (
	"cmp"
	"errors"

	"github.com/vatwork/vatwork/transport"
)

// The gossip waits for the callbacks of the cluster, so they must not wait for the vat.

func (m *Membership) onJoin(id transport.VatID) {
	if m.Cluster() != nil { // During Join, members have no names yet. The node logs how many there are.
		m.cfg.Logger.Info("member joined", "member", m.called(id), "id", string(id))
	}
	m.names.Joined(id)
	m.cfg.Joined(id)
}

func (m *Membership) onFailed(id transport.VatID, reason string) {
	m.cfg.Logger.Warn("member failed", "member", m.called(id), "id", string(id), "reason", reason)
	m.lose(id, reason)
}

func (m *Membership) onRestarted(id transport.VatID, reason string) {
	m.cfg.Logger.Info("member restarted", "member", m.called(id), "id", string(id))
	m.lose(id, reason)
}

// lose ends the session with a vat that has failed, unless the vat proves that it is alive.
func (m *Membership) lose(id transport.VatID, reason string) {
	m.names.Departed(id, "has failed")
	if v := m.vat.Load(); v != nil {
		v.Suspect(id, reason)
	}
}

func (m *Membership) onLeave(id transport.VatID) {
	m.cfg.Logger.Info("member left", "member", m.called(id), "id", string(id))
	m.names.Departed(id, "has left")
}

func (m *Membership) onExpelled(id transport.VatID, reason string) {
	m.cfg.Logger.Warn("vat expelled", "member", m.called(id), "id", string(id), "reason", reason)
	m.names.Departed(id, "was expelled")
	if v := m.vat.Load(); v != nil {
		v.EndSession(id, reason)
	}
	m.SaveExpulsions()
}

// onDuplicate makes the process that the cluster believes the only one that members talk to, and makes its names
// replace those that the other process has told them.
func (m *Membership) onDuplicate(isChosen bool, seq uint64) {
	m.isCopy.Store(!isChosen)
	if isChosen {
		m.names.Renew(seq)
	} else if v := m.vat.Load(); v != nil {
		for _, member := range m.Cluster().Members() {
			v.EndSession(member.ID, errCopy.Error())
		}
	}
}

var errCopy = errors.New("another process has this node's key, and started first: give this node a new key")

// RefuseIfCopy returns an error while the cluster believes another process with this node's key. The node must then
// neither dial nor accept other vats, because its sessions would replace those of the other process.
func (m *Membership) RefuseIfCopy() error {
	if m.isCopy.Load() {
		return errCopy
	}
	return nil
}

// Accepted returns why the other members refuse this node, or nil.
func (m *Membership) Accepted() error { return cmp.Or(m.RefuseIfCopy(), m.Cluster().Accepted()) }

// SaveExpulsions saves the expulsions that the node knows. An error is only logged, because the other
// members know them, too.
func (m *Membership) SaveExpulsions() {
	member := m.Cluster()
	if member == nil {
		return // Join saves them.
	}
	m.saving.Lock()
	defer m.saving.Unlock()
	decisions := member.Decisions()
	if decisions == nil {
		return
	}
	if err := m.cfg.Folder.SaveExpulsions(decisions); err != nil {
		m.cfg.Logger.Error("cannot save expulsions", "err", err)
	}
}

func (m *Membership) saveContacts(addresses []string) {
	if err := m.cfg.Folder.SaveContacts(m.cfg.Join, addresses); err != nil {
		m.cfg.Logger.Warn("cannot save where other members are: after a restart, this node may need longer to find them", "err", err)
	}
}
