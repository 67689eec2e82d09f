package shutdown

import (
	"time"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// The connection with a web page holds up a stop until the page's calls have returned. A method at another vat that has called
// GoUntilShutdown never would, because its own vat isn't stopping. So the stop cancels such a call when the other work has ended.
// The rest of a closed topic is work, though, for as long as the page keeps taking values.
// Calls that peers have made through this vat are left alone: they may have been handed off, and then outlast it.

// pagePatience is how long a stop waits for a page's next answer, like a topic waits for a subscriber that is leaving.
const pagePatience = time.Second

// pageSubscriptions describes the calls that pages have made on such methods.
type pageSubscriptions struct {
	hasAny bool
	pages  int           // that wait for no work besides them
	calls  []engine.Work // of those pages
}

// pageSubscriptions runs in a turn.
func (q *Sequence) pageSubscriptions() (all pageSubscriptions) {
	byPage, isWorking := map[capability.Page][]engine.Work{}, map[capability.Page]bool{}
	for _, w := range q.engine.PageCalls() {
		byPage[w.Page] = append(byPage[w.Page], w)
		isWorking[w.Page] = isWorking[w.Page] || !w.IsLongLived() || w.IsFinite() && q.isAnswering(w.Page)
		all.hasAny = all.hasAny || w.IsLongLived()
	}
	for page, own := range byPage {
		select {
		case <-page: // Its calls are being canceled, and its hold may be gone.
		default:
			if !isWorking[page] {
				all.calls, all.pages = append(all.calls, own...), all.pages+1
			}
		}
	}
	return all
}

// PageAnswered implements engine.Stopper.
func (q *Sequence) PageAnswered(page capability.Page) { q.pageAnswers.Store(page, time.Now()) }

// isAnswering reports whether a page has answered a call within pagePatience, during the stop.
func (q *Sequence) isAnswering(page capability.Page) bool {
	at, hasAnswered := q.pageAnswers.Load(page)
	return hasAnswered && time.Since(at.(time.Time)) < pagePatience
}

// cancelPageSubscriptions fails the calls of pageSubscriptions. The pages subscribe again at another node. A method that hasn't
// asked to be canceled loses only its subscriptions. These end first, so that their topics count the values that are left.
func (q *Sequence) cancelPageSubscriptions() {
	q.loop.Run(func() {
		for _, w := range q.pageSubscriptions().calls {
			if w.IsSubscribed() {
				q.engine.EndSubscriptions(w, q.isAnswering(w.Page))
			} else {
				w.Cancel(errStopping.AfterRun())
			}
		}
	})
}
