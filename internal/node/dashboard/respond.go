package dashboard

import (
	"net/http"
	"strings"
)

// All addresses in pages and redirects are relative, so the dashboard also works under a path that a proxy removes.

// rootOf returns the address of the dashboard's root, relative to that of r.
func rootOf(r *http.Request) string {
	return "./" + strings.Repeat("../", max(0, strings.Count(r.URL.EscapedPath(), "/")-1))
}

// redirect leads the browser to uri, which begins with a slash. http.Redirect would make the address absolute.
func redirect(w http.ResponseWriter, r *http.Request, uri string) {
	w.Header().Set("Location", rootOf(r)+uri[1:])
	w.WriteHeader(http.StatusSeeOther)
}

// A dialog is the data of a small page: the form for the token, or the outcome of an action.
type dialog struct {
	Root string
	Text string
	Next string // where it leads, from the root, with a leading slash
}

// NextAddress returns the relative address of Next.
func (d dialog) NextAddress() string { return d.Root + d.Next[1:] }

func (p *Page) sendDialog(w http.ResponseWriter, r *http.Request, status int, name, text, next string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	if err := p.templates["dialogs"].ExecuteTemplate(w, name, dialog{rootOf(r), text, next}); err != nil {
		p.cfg.Logger.Debug("web page not sent", "err", err)
	}
}

// notify sends a page with the outcome of an action, and a link back to a view.
func (p *Page) notify(w http.ResponseWriter, r *http.Request, status int, text, view string) {
	p.sendDialog(w, r, status, "notice", text, view)
}
