package session

// A method that has subscribed to a topic may have other work, such as a job that sends its log. A stop that has passed the call on
// can't wait for the subscription, and must not cut off the rest. So it asks the method's vat to end the subscription, and the call
// is ordinary work once that vat no longer lists it as long-lived.

// MarkSubscribed records that a method is long-lived only because it has subscribed to a topic. The next MarkLongLived undoes that.
func (s *Session) MarkSubscribed(id uint32) {
	if q := s.questions.get(id); q != nil {
		q.marks |= isSubscribed
	}
}

// IsSubscribed is like IsLongLived, for MarkSubscribed.
func (r *Response) IsSubscribed() bool {
	q := r.Place().question
	return q != nil && q.marks&isSubscribed != 0
}

// EndSubscriptions adds the call of r, which IsSubscribed, to Session.Ending. It is in Session.EndingPassed while isReading.
func (r *Response) EndSubscriptions(isReading bool) {
	q := r.Place().question
	q.marks = q.marks&^isPassed | isEnding
	if isReading {
		q.marks |= isPassed
	}
}

// Ending returns the questions whose subscriptions the peer has yet to end.
func (s *Session) Ending() []uint32 { return s.marked(isSubscribed | isEnding) }

// EndingPassed returns those of them whose subscribers aren't pages that have stopped answering.
func (s *Session) EndingPassed() []uint32 { return s.marked(isSubscribed | isEnding | isPassed) }

// marked returns the questions in flight that have all the given marks.
func (s *Session) marked(all drainMarks) (ids []uint32) {
	s.questions.each(func(id uint32, q *question) {
		if q.marks&all == all && q.isInFlight() {
			ids = append(ids, id)
		}
	})
	return ids
}

// UnmarkEnding makes the calls of Ending ordinary work. It precedes the marks of each status that the peer reports.
func (s *Session) UnmarkEnding() {
	for _, id := range s.Ending() {
		s.questions.get(id).marks &^= isUnawaited | isFinite | isStranded | isSubscribed
	}
}

// passedSubscriptions returns the questions marked by MarkSubscribed that stand for peers' calls, and would end with this vat.
func (v *Core) passedSubscriptions() (all []*question) {
	for _, s := range v.sessions {
		s.questions.each(func(_ uint32, q *question) {
			if q.marks&isSubscribed != 0 && q.marks&isStranded != 0 && q.isForwarding() {
				all = append(all, q)
			}
		})
		for _, r := range s.OpenAnswers() { // These are proxied.
			if r.IsSubscribed() {
				all = append(all, r.Place().question)
			}
		}
	}
	return all
}

// EndPassedSubscriptions adds the calls of Workload.HasSubscribed to Session.Ending.
func (v *Core) EndPassedSubscriptions() {
	for _, q := range v.passedSubscriptions() {
		q.marks |= isEnding | isPassed
	}
}
