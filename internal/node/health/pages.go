package health

import (
	"fmt"
	"net/http"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

// Handle adds the pages for health checks to a web server.
func (c *Checks) Handle(add func(pattern string, page http.Handler)) {
	handle := func(pattern string, check func(*http.Request) error) {
		add(pattern, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			w.Header().Set("Cache-Control", "no-store")
			text := "ok"
			if err := check(r); err != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
				text = errcode.PublicText(err) // The pages are unauthenticated.
			}
			_, _ = fmt.Fprintln(w, text) // The client may have given up.
		}))
	}
	handle("GET /livez", func(*http.Request) error { return c.Alive() })
	handle("GET /readyz", func(*http.Request) error { return c.Ready() })
	handle("GET /readyz/{name...}", func(r *http.Request) error { return c.Published(r.Context(), r.PathValue("name")) })
}
