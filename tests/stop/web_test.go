package stop_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/web"
)

const greetBatch = `["push",["pipeline",0,["greet"],["page"]]]` + "\n" + `["pull",1]`

// TestPageCallFinishes stops a node while a browser's call is at another node, which calls back.
func TestPageCallFinishes(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, two := s.Start("one"), s.Start("two")
		s.serve(one, "stock", 0, nil)
		s.serve(two, "prices", time.Second, s.found(two, "stock"))
		s.serve(one, "orders", time.Second, s.found(one, "prices"))
		h := web.NewHandler(one, web.Options{})
		s.must(web.Publish(h, "orders", vatwork.Find[greeting.Greeter](one, "orders"), greeting.RegisterSchema))
		post := func(to *httptest.ResponseRecorder) <-chan error {
			return s.begin(func(context.Context) error {
				h.ServeHTTP(to, httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader(greetBatch)))
				return nil
			})
		}
		accepted, late := httptest.NewRecorder(), httptest.NewRecorder()
		done := post(accepted)
		closed := s.begin(func(context.Context) error { return one.Close() })
		<-post(late)
		s.must(<-closed)
		<-done
		if !strings.HasPrefix(accepted.Body.String(), `["resolve",1`) || late.Code != http.StatusServiceUnavailable {
			s.Errorf("the page got %s, and a later one the status %d", accepted.Body, late.Code)
		}
	})
}

// TestStalledPageDoesntProlongStop stops a node while a browser has sent half of a request. None of its calls were accepted.
func TestStalledPageDoesntProlongStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one")
		h := web.NewHandler(one, web.Options{})
		s.must(web.Publish(h, "orders", greeting.NewGreeter(funcActor(func(context.Context) error { return nil })), greeting.RegisterSchema))
		body, page := net.Pipe()
		answer := httptest.NewRecorder()
		done := s.begin(func(context.Context) error {
			h.ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/orders", body))
			return nil
		})
		s.closeWithin(time.Second, one)
		_, err := io.WriteString(page, greetBatch)
		s.must(err)
		page.Close()
		<-done
		if !strings.Contains(answer.Body.String(), `"code":"disconnected"`) {
			s.Errorf("the page got %s, want it to try again", answer.Body)
		}
	})
}
