package budget

import "testing"

// Greedy users take what they get, in small steps. All get about the same, and the next one does, too.
func TestGreedyUsers(t *testing.T) {
	const total = 1 << 20
	for users := 1; users <= 64; users *= 2 {
		b := New(total)
		shares := make([]*Share, users)
		for i := range shares {
			shares[i] = b.Share()
		}
		for took := true; took; {
			took = false
			for _, s := range shares {
				took = s.Take(64) || took
			}
		}
		part := total / (users + 1)
		for i, s := range shares {
			if got := int(s.group.Load().held.Load()); got < part*9/10 || got > part*11/10 {
				t.Errorf("user %d of %d has %d bytes, want about %d", i, users, got, part)
			}
		}
		if next := b.Share(); !next.Take(part * 4 / 10) {
			t.Errorf("after %d greedy users, the next one gets nothing", users)
		}
		if b.Used() > total {
			t.Errorf("%d users have %d bytes, the budget has %d", users, b.Used(), total)
		}
	}
}

func TestGiveBack(t *testing.T) {
	b := New(100)
	s := b.Share()
	if s.Take(51) || !s.Take(50) || s.Fits(1) {
		t.Errorf("a single user has %d of 100 bytes, want half", b.Used())
	}
	if s.Add(-50); b.Used() != 0 || !s.Fits(50) {
		t.Errorf("%d bytes are left after all were given back", b.Used())
	}
}

// A user that leaves its group stops limiting the others, and they stop limiting it.
func TestLeave(t *testing.T) {
	b, all := New(1000), new(Group)
	stays, leaves, part := b.Share(), b.Share(), all.Part()
	stays.Join(all.Part())
	leaves.Join(part)
	if !stays.Take(200) || !leaves.Take(200) || stays.Fits(150) || leaves.Fits(150) {
		t.Fatal("the parts of a group don't count as one user")
	}
	if part.Leave(); !stays.Fits(150) || !leaves.Fits(150) {
		t.Error("a part that has left still counts together with its group")
	}
	if leaves.Add(-200); all.counted() != 200 {
		t.Errorf("the group has %d bytes, want 200", all.counted())
	}
}
