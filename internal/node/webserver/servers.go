package webserver

import (
	"context"
	"crypto/tls"
	"errors"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/base/syncutil"
	"github.com/vatwork/vatwork/internal/node/setting"
)

// An Endpoint is a setting that says where to serve some pages.
type Endpoint struct {
	Setting string      // such as "{HTTP}"
	Address string      // "host:port"; "" serves no pages
	TLS     *tls.Config // may be nil
}

// Servers are the web servers of a node. Endpoints with the same address share a server.
type Servers struct {
	log *slog.Logger
	all []*server
	at  map[string]*server // by Endpoint.Setting

	ctx      context.Context // of all requests; ends when Close begins
	cancel   context.CancelFunc
	requests sync.RWMutex // each request holds it for reading, so that Close can wait for them
	serving  sync.WaitGroup
}

// A server serves the pages at one address.
type server struct {
	http.Server
	listener net.Listener
	pages    http.ServeMux
	isSecure bool     // by TLS; Server gets a TLSConfig in any case, when it serves
	paths    []string // of its pages, for the log
}

// Listen listens at the addresses of all endpoints. Requests wait until Serve.
func Listen(log *slog.Logger, endpoints ...Endpoint) (*Servers, error) {
	s, byAddress := &Servers{log: log, at: map[string]*server{}}, map[string]*server{}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	listen := net.Listen
	if simulated := machine.SocketsOf(log); simulated != nil {
		listen = simulated.Listen
	}
	for _, e := range endpoints {
		if e.Address == "" {
			continue
		}
		one := byAddress[e.Address]
		if one == nil {
			l, err := osutil.Listen(func() (net.Listener, error) { return listen("tcp", e.Address) })
			if err != nil {
				return nil, errors.Join(setting.ExplainAddress(e.Setting, e.Address, err), s.Close())
			}
			one = s.newServer(l)
			byAddress[e.Address] = one
			s.all = append(s.all, one)
		}
		if e.TLS != nil {
			one.TLSConfig, one.isSecure = e.TLS, true
		}
		s.at[e.Setting] = one
	}
	return s, nil
}

func (s *Servers) newServer(l net.Listener) *server {
	one := &server{listener: newListener(s.ctx, l)}
	serve := func(w http.ResponseWriter, r *http.Request) {
		s.requests.RLock()
		defer s.requests.RUnlock()
		if s.ctx.Err() != nil {
			http.Error(w, "the node is stopping", http.StatusServiceUnavailable)
			return
		}
		one.pages.ServeHTTP(w, r)
	}
	// Without the timeouts, clients that read nothing or send no further request could use up the file descriptors.
	one.Server = http.Server{
		Handler: http.HandlerFunc(serve), BaseContext: func(net.Listener) context.Context { return s.ctx },
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, WriteTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 64 << 10, ErrorLog: log.New(errorLog{syncutil.LimitRepeats(s.log)}, "", 0),
	}
	return one
}

// An errorLog logs the errors of an http.Server, such as failed TLS handshakes. Any stranger can cause those.
type errorLog struct{ repeats *slog.Logger }

func (l errorLog) Write(line []byte) (int, error) {
	l.repeats.Warn("web request failed", "err", strings.TrimSpace(string(line)))
	return len(line), nil
}

// Handle adds a page to the server of a setting. pattern is as for http.ServeMux. Without an address for the
// setting, Handle does nothing.
func (s *Servers) Handle(setting, pattern string, page http.Handler) {
	if one := s.at[setting]; one != nil {
		one.pages.Handle(pattern, page)
		one.paths = append(one.paths, strings.TrimPrefix(pattern, "GET "))
	}
}

// Serve answers requests until Close. It does not wait.
func (s *Servers) Serve() {
	for _, one := range s.all {
		s.serving.Go(func() {
			serve := one.Serve
			if one.isSecure {
				serve = func(l net.Listener) error { return one.ServeTLS(l, "", "") }
			}
			if err := serve(one.listener); !errors.Is(err, http.ErrServerClosed) {
				s.log.Error("web server failed", "at", one.listener.Addr().String(), "err", err)
			}
		})
		s.log.Info("web pages served", "at", one.url(), "paths", strings.Join(one.paths, " "))
	}
}

// URLs returns the address of each server, without a path.
func (s *Servers) URLs() []string {
	urls := make([]string, len(s.all))
	for i, one := range s.all {
		urls[i] = one.url()
	}
	return urls
}

func (s *server) url() string {
	if s.isSecure {
		return "https://" + s.listener.Addr().String()
	}
	return "http://" + s.listener.Addr().String()
}

// Close ends the servers, and waits for all requests.
func (s *Servers) Close() (err error) {
	s.cancel()
	for _, one := range s.all {
		err = errors.Join(err, one.Close())
		_ = one.listener.Close() // A server closes it only if it has served.
	}
	s.serving.Wait()
	s.requests.Lock()
	defer s.requests.Unlock()
	return err
}
