package membership

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/node/datadir"
	"github.com/vatwork/vatwork/internal/node/setting"
	"github.com/vatwork/vatwork/transport"
)

// Reload replaces the gossip keys, and the vats that may connect besides the members. read returns the new lists.
func (m *Membership) Reload(read func() (datadir.Lists, error)) error {
	m.reloading.Lock()
	defer m.reloading.Unlock()
	lists, err := read()
	if err != nil {
		return err
	}
	keys, err := m.cfg.Access.Keys(lists)
	if err != nil {
		return err
	}
	if len(keys) > 0 {
		if err := m.Cluster().SetKeys(keys...); err != nil {
			return setting.FromCluster(err)
		}
	}
	if m.admission != nil {
		m.allow(lists.Allowed)
	}
	m.cfg.Logger.Info("gossip keys and allowed vats read again", "keys", len(lists.GossipKeys), "allowed", len(lists.Allowed),
		"fingerprints", fingerprints(lists.GossipKeys))
	return nil
}

// fingerprints identifies keys without revealing them. Operators compare them between nodes, because a file can be updated late, as a
// Kubernetes Secret is.
func fingerprints(keys [][]byte) (all []string) {
	for _, key := range keys {
		sum := sha256.Sum256(key)
		all = append(all, hex.EncodeToString(sum[:4]))
	}
	return all
}

// allow replaces the vats that may connect besides the members. It ends the sessions of those that
// are not allowed anymore.
func (m *Membership) allow(ids []transport.VatID) {
	m.admission.Allow(ids...)
	for _, id := range m.allowed {
		if !slices.Contains(ids, id) && !m.isMember(id) {
			m.removed[id] = true
			m.cfg.Logger.Info("session ended, vat no longer allowed", "peer", string(id))
			m.vat.Load().EndSession(id, "the vat is no longer in the list of allowed vats")
		}
	}
	m.allowed = ids
}

// WasRemoved reports whether a Reload has taken the vat off the list of allowed vats. It may be on the list again.
func (m *Membership) WasRemoved(id transport.VatID) bool {
	m.reloading.Lock()
	defer m.reloading.Unlock()
	return m.removed[id]
}

func (m *Membership) isMember(id transport.VatID) bool {
	return slices.ContainsFunc(m.Cluster().Members(), func(member cluster.Member) bool {
		return member.ID == id && member.State == cluster.Alive
	})
}
