package collector

import "runtime/metrics"

// A Pacer bounds the imports that uncounted references keep alive. A Gauge alone isn't enough, because a peer's Limits.Exports may
// be lower than this vat's. The zero value is ready for use by one goroutine at a time.
type Pacer struct {
	imports map[string]int // since the latest collection, by peer
	calls   int
	cycle   uint64 // the number of that collection
}

// pollEvery is how many imports a Pacer counts between two checks for a collection.
const pollEvery = 256

// Add counts a new import. It starts a collection if there has been none while one peer has added alwaysHeld of them. Go's own
// collections usually come sooner.
func (p *Pacer) Add(peer string) {
	if p.add(peer, finishedCycles) && !forced.isOff.Load() && !InBubble() {
		go forced.gc()
	}
}

func (p *Pacer) add(peer string, cycles func() uint64) (mustCollect bool) {
	if p.calls%pollEvery == 0 {
		if now := cycles(); now != p.cycle || p.imports == nil {
			p.cycle, p.imports = now, map[string]int{}
		}
	}
	p.calls++
	p.imports[peer]++
	return p.imports[peer]%alwaysHeld == 0
}

func finishedCycles() uint64 {
	sample := []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
