package session

import "github.com/vatwork/vatwork/vat/internal/rpc"

// A call that a member passes on for an outsider counts against that outsider's limits. If it counted against the member's, one
// guest could close this vat to the member and to all its other guests.
//
// The vat that the outsider is connected to gives it an rpc.Account, which travels with its calls through relays, proxies and tail
// calls. So it makes no difference whether the outsider is a vat, or whether it can reach the host.

// An amount is a number of running or queued calls, and their bytes.
type amount struct{ calls, bytes int }

// A payer is whoever's limits apply to a call: the peer, or an outsider behind it.
type payer struct {
	session *Session
	account rpc.Account // 0 for the peer
	used    amount      // only of an outsider, and of load.overdrawn

	isStream bool // It has a two-party peer's stream items, which only leftToOthers limits.
}

// accounts is the part of a load that a member has passed on for outsiders.
type accounts struct {
	byAccount   map[rpc.Account]*payer // only those with calls
	allAccounts amount
}

// SetAccount sets the account for the peer's calls that this vat passes on. Locate removes it from a member.
func (s *Session) SetAccount(a rpc.Account) { s.account.Store(uint64(a)) }

// Account returns the account of the outsider that has made c, or 0. It needs no turn.
func (c *Call) Account() rpc.Account {
	switch {
	case c.Caller != nil && c.Caller.Account != 0:
		return c.Caller.Account
	case c.From != nil:
		return rpc.Account(c.From.account.Load())
	}
	return 0
}

// payerFor returns the payer with an account, which is not 0.
func (s *Session) payerFor(a rpc.Account) *payer {
	if p := s.load.byAccount[a]; p != nil {
		return p
	}
	if s.load.byAccount == nil {
		s.load.byAccount = map[rpc.Account]*payer{}
	}
	return &payer{session: s, account: a}
}

// checkAccount returns an exception if call, which counts as c, is beyond the limits of its outsider.
//
// Outsiders still use the member's table of answers and its share of Limits.PeerBytes, and the session ends if either overflows.
// So they have a common pool, which leaves room for the member's own calls.
func (s *Session) checkAccount(call *Call, c *charge) error {
	limits, own, all := &s.vat.cfg.Limits, c.used, s.load.allAccounts
	calls := allowance(limits.Calls, (limits.Answers/4*3-limits.Calls)/2, all.calls-own.calls)
	// The member has the same limit, but lacks the schema, so its refusal would leave a hole in the stream. This vat refuses earlier.
	if call.IsUncredited() {
		own.calls += calls / 8
	}
	if call.isBeyond(own.calls+1, calls, reservedCalls) {
		return s.vat.Overloaded("Calls", limits.Calls, "calls of "+outsiderWith(calls, limits.Calls))
	}
	bytes := allowance(limits.CallBytes, limits.CallBytes, all.bytes-own.bytes)
	if call.isBeyond(own.bytes+c.callBytes(), bytes, reservedBytes) {
		return s.vat.Overloaded("CallBytes", limits.CallBytes, "parameters of the calls of "+outsiderWith(bytes, limits.CallBytes))
	}
	return nil
}

// allowance returns how much one outsider may use: half of what the others leave of the pool, up to the limit. However small the
// pool is, all outsiders together may use the limit.
func allowance(limit, halfPool, others int) int {
	return min(limit, max(halfPool-others/2, limit-others))
}

// leftToOthers returns how much of a node's share c must leave free, if it is a two-party peer's stream item. No credit bounds
// such items, and the pool of outsiders is too small for a few uploads. So they may fill the share, but each stream leaves as
// much as it uses, up to a reserve. The largest streams are then refused first.
func (c *charge) leftToOthers() int {
	if !c.isStream {
		return 0
	}
	return min(c.used.bytes+int(c.bytes), c.session.vat.cfg.Limits.PeerBytes/64)
}

// outsiderWith describes an outsider that has used up its allowance.
func outsiderWith(allowance, limit int) string {
	if allowance < limit {
		return "one outsider, which shares its gateway's room with others"
	}
	return "one outsider"
}

// addToAccount adds c to its account if sign is 1, and removes it if sign is -1.
func (c *charge) addToAccount(sign int) {
	s := c.session
	add := func(to amount) amount { return amount{to.calls + sign, to.bytes + sign*int(c.bytes)} }
	all := s.load.allAccounts
	if !c.isStream {
		all = add(all)
	}
	s.load.byAccount[c.account], c.used, s.load.allAccounts = c.payer, add(c.used), all
	if c.used.calls == 0 {
		delete(s.load.byAccount, c.account)
	}
}
