package dashboard

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"net/http"
	"slices"
	"strings"
)

// policy limits a page to the files of this package.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; " +
	"base-uri 'none'; frame-ancestors 'none'"

// maxForm is the size of the largest form. Larger ones would be written to disk, even for visitors without the token.
const maxForm = 64 << 10

// guard returns next behind the checks that keep others out, including other web sites in the same browser:
//
//   - They can point their own name at the address of this page, to read it (DNS rebinding). But the browser has no cookie
//     for their name, and with client certificates, it rejects this page's certificate for their name.
//   - They can send forms. http.CrossOriginProtection refuses these.
func (p *Page) guard(next http.Handler) http.Handler {
	next = http.MaxBytesHandler(http.NewCrossOriginProtection().Handler(next), maxForm)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin") // Without a referrer, browsers also hide the origin of the page's own forms.
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		isPublic := r.URL.Path == "/enter" || r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/static/")
		switch {
		case isPublic || p.isAllowed(r):
			next.ServeHTTP(w, r)
		case p.cfg.Token == "":
			http.Error(w, "this dashboard requires a client certificate", http.StatusUnauthorized)
		default:
			p.askToken(w, r, http.StatusUnauthorized, "", r.URL.RequestURI())
		}
	})
}

// cookieName returns the name of the cookie of visitors who have shown the token. It differs between nodes, because browsers send a
// cookie to all ports of a host.
func (p *Page) cookieName() string { return "vatwork-page-" + p.cfg.ID.Short() }

// cookie returns the value of the cookie, which does not reveal the token.
func (p *Page) cookie() string {
	sum := sha256.Sum256([]byte("vatwork page " + string(p.cfg.ID) + " " + p.cfg.Token))
	return hex.EncodeToString(sum[:])
}

// isAllowed reports whether a request has a certificate, the cookie, or the token itself, as programs send it.
func (p *Page) isAllowed(r *http.Request) bool {
	if p.cfg.TakesCertificates && r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		return true
	}
	if p.cfg.Token == "" {
		return false
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ") // It may be a proxy's.
	return strings.EqualFold(scheme, "Bearer") && isSame(strings.TrimSpace(token), p.cfg.Token) ||
		slices.ContainsFunc(r.CookiesNamed(p.cookieName()), func(c *http.Cookie) bool { return isSame(c.Value, p.cookie()) })
}

func isSame(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}

// enter sets the cookie in a browser that sends the token.
func (p *Page) enter(w http.ResponseWriter, r *http.Request) {
	if p.cfg.Token == "" || !isSame(strings.TrimSpace(r.PostFormValue("token")), p.cfg.Token) {
		p.askToken(w, r, http.StatusForbidden, "Wrong token.", r.PostFormValue("next"))
		return
	}
	p.signIn(w, r)
}

// SignInPath returns the path and query of a link that signs one browser in, or "" if the page has no token. The link doesn't contain
// the token, and works once, because other local users can read it in the command line of the browser that it starts.
func (p *Page) SignInPath() string {
	if p.cfg.Token == "" || !hasViews {
		return ""
	}
	code := rand.Text()
	p.signInCode.Store(&code)
	return "/enter?code=" + code
}

// enterByLink serves the link of SignInPath.
func (p *Page) enterByLink(w http.ResponseWriter, r *http.Request) {
	code := p.signInCode.Load()
	switch {
	case r.Method == http.MethodGet && code != nil && isSame(r.FormValue("code"), *code) && p.signInCode.CompareAndSwap(code, nil):
		p.signIn(w, r)
	case r.FormValue("code") == "" || p.cfg.Token == "" || p.isAllowed(r):
		redirect(w, r, "/")
	default:
		p.askToken(w, r, http.StatusForbidden, "This link has already been used, or is from an earlier start of the node. Enter the token instead.", "/")
	}
}

// signIn sets the cookie. It is sent with links from other sites, too, because GET requests change nothing. It has no Path, so browsers
// send it only below the dashboard's own address, and not to other programs behind the same proxy.
func (p *Page) signIn(w http.ResponseWriter, r *http.Request) {
	isSecure := r.TLS != nil || strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "https") // The browser used TLS, perhaps to a proxy.
	http.SetCookie(w, &http.Cookie{
		Name: p.cookieName(), Value: p.cookie(), HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: isSecure,
	})
	redirect(w, r, p.viewOrHome(r.PostFormValue("next")))
}

// viewOrHome returns uri if it leads to one of the views, and otherwise "/". So signing in never leads to another site.
func (p *Page) viewOrHome(uri string) string {
	path, _, _ := strings.Cut(uri, "?")
	if slices.ContainsFunc(p.views(), func(v view) bool { return strings.TrimSuffix(v.path, "{$}") == path }) {
		return uri
	}
	return "/"
}

// askToken sends a form for the token, which leads on to the URI next. alert says why an attempt has failed, and may be empty.
func (p *Page) askToken(w http.ResponseWriter, r *http.Request, status int, alert, next string) {
	p.sendDialog(w, r, status, "enter", alert, next)
}
