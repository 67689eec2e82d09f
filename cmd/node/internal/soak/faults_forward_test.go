package soak

// The phases of a call that bob forwards to carol: with creek pipelined on it, or while it runs.

// reachForwarded plays a forwarded call up to the phase. Messages from bob to alice wait until bob
// has both calls, so creek takes the old route.
func (f *faultRun) reachForwarded() {
	f.do("bob", "fetch", "carol")
	f.do("alice", "connect", "carol")
	f.do("bob", "forward")
	f.do("alice", "fetch", "bob")
	if f.phase == "running" {
		f.call("tail", waitArg)
		f.await("alice", "in return awaitFromThirdParty", 1)
		f.await("alice", "in thirdPartyAnswer", 1)
		return
	}
	held := map[string][2]string{"forwarded": {"bob", "carol"}, "announced": {"carol", "alice"}, "kept back": {"carol", "bob"}}[f.phase]
	if f.phase != "awaited" && f.phase != "picked up" {
		f.network.hold(held[0], held[1], true)
	}
	f.network.hold("bob", "alice", true)
	f.call("tail", "tail")
	f.call("creek", "creek")
	f.await("bob", "in call", 3) // capBla, bar, creek
	if f.phase != "awaited" {
		f.network.hold("bob", "alice", false)
		f.await("alice", "in return awaitFromThirdParty", 1)
	}
	const before = 3 // two bootstraps and capBla
	switch f.phase {
	case "awaited":
		f.await("alice", "in return results", before+2) // bar, creek
	case "announced":
		f.await("carol", "out thirdPartyAnswer", 2)
		f.await("alice", "in return awaitFromThirdParty", 2)
	case "kept back":
		f.await("alice", "in thirdPartyAnswer", 1)
		f.await("alice", "in return results", before+1) // bar
	case "picked up":
		f.fates()
		f.await("alice", "in return exception", 1) // the marker behind creek
	}
}

// laterForwarded makes a call from alice after the fault, and lets the first call end.
func (f *faultRun) laterForwarded() {
	if f.phase == "running" {
		f.call("bar", "later")
		f.do("carol", "open")
		return
	}
	f.call("creek", "later")
}
