package session

import "testing"

// TestOverdraft adds table entries in a full memory. Only an outsider loses its session, and only beyond maxOverdraft.
func TestOverdraft(t *testing.T) {
	const peerBytes, allowed = 1 << 20, maxOverdraft / entryBytes
	for _, relation := range []Relation{Outsider, Member} {
		v := New(Config{ID: "host", Limits: Limits{PeerBytes: peerBytes}})
		v.Session("busy").load.share.Add(peerBytes)
		s := v.Session("peer")
		s.SetRelation(relation)
		for _, entries := range []int{allowed, 0, allowed, allowed + entryStep} {
			s.load.pipelined = entries
			if err := s.countEntries(); (err != nil) != (relation == Outsider && entries > allowed) {
				t.Errorf("relation %d with %d entries: %v", relation, entries, err)
			}
		}
	}
}
