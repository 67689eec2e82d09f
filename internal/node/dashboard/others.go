package dashboard

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/node/dashboard/format"
	"github.com/vatwork/vatwork/internal/node/dashboard/handoffs"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A memberInfo has the answers of one member. Its lists are replaced, never changed.
type memberInfo struct {
	asked    time.Time // when the latest question began
	isAsking bool
	latest   answer
	heard    time.Time // when the latest answered question began

	sessions   []insightapi.Session // with other members
	failed     []string             // members that do not answer this one
	version    uint64               // of its handoffs
	references []reference          // nil: the member has not listed them
	hasMore    bool                 // references

	objects *insightapi.ObjectStatus // nil unless the latest question was about them
}

// An answer says how a member answered the latest question.
type answer int

const (
	answerNone   answer = iota // It has not been asked yet, or did not answer in time.
	answerFull                 // It answered everything.
	answerSilent               // It shares nothing, because it hides its activity.
)

// Limits of questions and answers.
const (
	maxAsked   = 32              // members, each once a second
	silentFor  = time.Minute     // until a silent member is asked again
	answersFor = 2 * time.Second // how long a member may take to answer until it counts as lost
	maxTold    = 256             // entries of each list of an answer
)

// ask asks members for what the windows of this node show. It does not wait.
func (s *sampler) ask(members []transport.VatID, views map[string]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range members {
		t := s.answers[id]
		if t.isAsking || t.latest == answerSilent && time.Since(t.asked) < silentFor {
			continue
		}
		t.asked, t.isAsking = time.Now(), true
		s.answers[id] = t
		s.page.tasks.Go(func() { s.askMember(id, t, views) })
	}
}

// choose returns the members to ask, and forgets the answers of others. In a large cluster it chooses only a few, because
// this node has to connect to each of them: first members that a visitor searches for, then members that were asked before, then
// members that the vat has a session with.
func (s *sampler) choose(alive map[transport.VatID]cluster.Member, sessions []vat.Session, searches []string) []transport.VatID {
	s.mu.Lock()
	defer s.mu.Unlock()
	rank := map[transport.VatID]int{}
	for _, x := range sessions {
		rank[x.Peer] = 1
	}
	for id := range s.answers {
		rank[id] = 2
	}
	for id, m := range alive {
		if slices.ContainsFunc(searches, func(text string) bool { return matches(text, m.Name) }) {
			rank[id] += 4
		}
	}
	self := s.page.cfg.ID
	chosen := slices.SortedFunc(maps.Keys(alive), func(a, b transport.VatID) int {
		// Pages of different nodes ask different members: each begins with the ids after its own.
		return cmp.Or(cmp.Compare(rank[b], rank[a]), btoi(a < self)-btoi(b < self), cmp.Compare(a, b))
	})
	chosen, _ = first(chosen, maxAsked)
	maps.DeleteFunc(s.answers, func(id transport.VatID, _ memberInfo) bool { return !slices.Contains(chosen, id) })
	return chosen
}

// alive returns the other members that are alive.
func (p *Page) alive() map[transport.VatID]cluster.Member {
	all := map[transport.VatID]cluster.Member{}
	for _, m := range p.member.Members() {
		if m.State == cluster.Alive && m.ID != p.cfg.ID {
			all[m.ID] = m
		}
	}
	return all
}

// unasked returns how many live members are not asked, because there are too many.
func (p *Page) unasked() int { return max(0, len(p.alive())-maxAsked) }

// askMember asks a member, and then replaces its former answers t.
func (s *sampler) askMember(id transport.VatID, t memberInfo, views map[string]bool) {
	ctx, cancel := s.page.withTimeout()
	defer cancel()
	switch err := s.askViews(ctx, id, &t, views); {
	case err == nil:
		t.latest, t.heard = answerFull, t.asked
	case ctx.Err() != nil || exc.TypeOf(err) == exc.Disconnected: // It did not answer.
		t.latest = answerNone
	default:
		t = memberInfo{asked: t.asked, latest: answerSilent, heard: t.asked}
	}
	t.isAsking = false
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.answers[id].asked.Equal(t.asked) { // Otherwise choose has dropped the member meanwhile.
		s.answers[id] = t
	}
}

// askViews asks a member for what some views show, until an answer is an error.
func (s *sampler) askViews(ctx context.Context, id transport.VatID, t *memberInfo, views map[string]bool) error {
	member := s.page.reach(ctx, id)
	defer member.Release()
	if views["cluster"] {
		sessions, failed, err := member.Sessions(ctx)
		if err != nil {
			return err
		}
		isOutsider := func(id string) bool { return s.page.member.NameOf(transport.VatID(id)) == "" }
		t.sessions, _ = first(slices.DeleteFunc(sessions, func(x insightapi.Session) bool { return isOutsider(x.Peer) }), maxTold)
		t.failed, _ = first(slices.DeleteFunc(failed, isOutsider), maxTold)
	}
	for isMore, n := views["handoffs"], 0; isMore && n < handoffs.MaxOwn; n += handoffs.MaxAnswer {
		count, err := s.askRecords(ctx, member, id, t)
		if err != nil {
			return err
		}
		isMore = t.latest == answerNone && count == handoffs.MaxAnswer // Only the first question gets all records at once.
	}
	t.objects = nil
	if views["objects"] {
		if err := askObjects(ctx, member, t); err != nil {
			return err
		}
	}
	if !views["references"] {
		return nil
	}
	references, hasMore, err := member.References(ctx)
	if err != nil {
		return err
	}
	references, more := first(references, maxTold)
	t.references, t.hasMore = make([]reference, len(references)), hasMore || more > 0
	for i, r := range references {
		r.Holder, r.Introducer, r.Object = format.Cut(r.Holder), format.Cut(r.Introducer), format.Cut(r.Object)
		r.Grant = format.Cut(r.Grant)
		t.references[i] = reference{r, id}
	}
	return nil
}

// askObjects asks a member about its durable objects.
func askObjects(ctx context.Context, member insightapi.Insight, t *memberInfo) error {
	status, err := member.Objects(ctx)
	if err != nil {
		return err
	}
	status.Owners, _ = first(status.Owners, maxTold)
	status.Messages, _ = first(status.Messages, insightapi.MaxStuck)
	status.Reminders, _ = first(status.Reminders, insightapi.MaxStuck)
	t.objects = &status
	return nil
}

// askRecords asks a member for handoffs that changed after t.version, and returns how many arrived.
func (s *sampler) askRecords(ctx context.Context, member insightapi.Insight, id transport.VatID, t *memberInfo) (count int, err error) {
	began := time.Now()
	texts, version, now, open, err := member.Handoffs(ctx, t.version)
	if err != nil {
		return 0, err
	}
	t.version = version
	took := time.Since(began)
	ahead := time.Unix(0, now).Sub(began.Add(took / 2))
	if ahead.Abs() <= took/2 { // The difference may be only the delay of the answer.
		ahead = 0
	}
	s.page.handoffs.Hear(string(id), texts, ahead)
	s.page.handoffs.HearOpen(string(id), open)
	return len(texts), nil
}
