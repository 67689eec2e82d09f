package session

import "testing"

// TestShortQueueInNearlyFullShare has uploads leave 8 MiB of a node's share. A result that fits must not be refused for the sake of
// reserves that only a long queue needs.
func TestShortQueueInNearlyFullShare(t *testing.T) {
	const mib = 1 << 20
	s := New(Config{ID: "host", Limits: Limits{PeerBytes: 384 * mib}}).Session("gateway")
	s.SetRelation(Member)
	s.load.share.Add((192 - 8) * mib)
	s.SetWriteQueue(256*mib, func() (frames, bytes int) { return 4, 4 * mib })
	if err := s.enqueue(mib, 0); err != nil {
		t.Errorf("a result that fits = %v", err)
	}
	if err := s.enqueue(8*mib, 0); err == nil {
		t.Error("a result that leaves no room was admitted")
	}
}
