package dashboard

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// A shelf is a store with one reference.
type shelf struct {
	reads     int
	isRevoked bool
}

const (
	shelved       = "abcdef0123456789"
	shelvedObject = "object 1" // its id
)

func (s *shelf) List(context.Context, []byte) (all []storeapi.Listed, hasMore bool, err error) {
	s.reads++
	if s.isRevoked {
		return nil, false, nil
	}
	r := storeapi.Reference{Object: []byte(shelvedObject), Terms: storeapi.Terms{Label: "a label"}}
	return []storeapi.Listed{{Digest: []byte{0xab, 0xcd}, Kind: "room", Reference: r}}, false, nil
}

func (s *shelf) Revoke(_ context.Context, id string) (found bool, err error) {
	found = id == shelved && !s.isRevoked
	s.isRevoked = s.isRevoked || found
	return found, nil
}

func (s *shelf) admin() storeapi.Admin { return storeapi.NewAdmin(s) }

// TestSavedShared opens several windows. They share one read of the store, until a reference is
// revoked.
func TestSavedShared(t *testing.T) {
	s := &shelf{}
	p := New(Config{ID: "plain:alice", IsServed: true, Token: testToken, Logger: slog.Default(), Saved: s.admin})
	revoke := func(id string) int {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://localhost/revoke", strings.NewReader(url.Values{"id": {id}}.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		signedIn(p).ServeHTTP(w, r)
		return w.Code
	}
	for range 3 {
		if d := p.saved("label"); len(d.All) != 1 || d.Err != "" {
			t.Errorf("saved() = %+v, want one reference", d)
		}
	}
	if d := p.saved("another"); len(d.All) != 0 || s.reads != 1 {
		t.Errorf("saved() = %+v after %d readings, want none after 1", d, s.reads)
	}
	if code := revoke("unknown"); code != http.StatusNotFound || s.reads != 1 {
		t.Errorf("revoking an unknown reference = %d, want %d", code, http.StatusNotFound)
	}
	if code := revoke(shelved); code != http.StatusOK {
		t.Errorf("revoking a reference = %d, want %d", code, http.StatusOK)
	}
	if d := p.saved(""); len(d.All) != 0 || s.reads != 2 {
		t.Errorf("saved() = %+v after %d readings, want none after 2", d, s.reads)
	}
}
