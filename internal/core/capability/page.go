package capability

// PageKey is the key of a Page in the context of the calls that a node passes on for a web page.
type PageKey struct{}

// A Page identifies the connection with a web page. It has one Vat.Hold, at least until the channel is closed.
type Page <-chan struct{}

// A PageObject passes its calls on to a web page. Its method is called once, before it gets any.
type PageObject interface{ BelongsToPage(Backlog) }

// A Backlog is the one-way messages and stream items that a PageObject has accepted, and not yet passed on.
type Backlog interface {
	// Len counts them, including those that are on their way through the vat. The caller must hold no locks.
	Len() int
	// CountDropped makes the vat's graceful stop report n of them as lost.
	CountDropped(n int)
	// NoteAnswer tells the vat's graceful stop that the page is making progress.
	NoteAnswer(Page)
}
