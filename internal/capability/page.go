package capability

// PageKey is the key of a Page in the context of the calls that a node passes on for a web page.
type PageKey struct{}

// A Page identifies the connection with a web page. It has one Vat.Hold, at least until the channel is closed.
type Page <-chan struct{}

// A PageObject passes its calls on to a web page.
type PageObject interface{ BelongsToPage() }
