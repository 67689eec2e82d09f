package session

import (
	"testing"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// TestOnlyMembersNameAccounts shows that an outsider can't escape its limits by naming another account.
func TestOnlyMembersNameAccounts(t *testing.T) {
	const own, claimed = 1, 2
	for isListed, want := range map[bool]rpc.Account{false: own, true: claimed} {
		s := &Session{features: AllFeatures}
		s.isListed = isListed
		s.SetAccount(own)
		call := Call{From: s, Caller: s.receiveCaller(&rpc.CallContext{Account: claimed})}
		if got := call.PassedOn().Account; got != want {
			t.Errorf("isListed = %v: the call is passed on with the account %d, want %d", isListed, got, want)
		}
	}
}
