package collector

// A Gauge watches a bounded table whose entries the garbage collector releases, such as a session's imports. It keeps
// garbage from filling the table, however many references the rest of the process holds. The zero value is ready for
// use by one goroutine at a time.
type Gauge struct {
	low     int           // the fewest entries since the latest collection began
	running chan struct{} // closed when that collection has ended; nil if there was none
}

// Check starts a collection when half of the room that the previous one left has been used. If that one is still
// running, Check waits for it instead. The caller adds no entries meanwhile, so a slow collection can't be outrun.
func (g *Gauge) Check(entries, limit int) { g.check(&forced, entries, limit) }

func (g *Gauge) check(c *collector, entries, limit int) {
	g.low = min(g.low, entries)
	if entries-g.low <= max((limit-g.low)/2, limit/64) || c.isOff.Load() {
		return
	}
	g.low = entries
	if g.running != nil {
		select {
		case <-g.running:
		default:
			<-g.running
			return
		}
	}
	running := make(chan struct{})
	g.running = running
	go func() {
		defer close(running)
		c.collect()
	}()
}
