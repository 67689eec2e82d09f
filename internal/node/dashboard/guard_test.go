package dashboard

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/transport"
)

const testToken = "the token of a test"

// signedIn serves p to visitors as if they had testToken.
func signedIn(p *Page) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", "Bearer "+testToken)
		p.ServeHTTP(w, r)
	})
}

// TestSignInLink shows that the link signs in one browser, and doesn't contain the token.
func TestSignInLink(t *testing.T) {
	p := New(Config{ID: "plain:alice", IsServed: true, Token: testToken})
	open := func(method, path string) bool {
		w, next := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
		p.ServeHTTP(w, httptest.NewRequest(method, path, nil))
		for _, c := range w.Result().Cookies() {
			next.AddCookie(c)
		}
		return p.isAllowed(next)
	}
	if open(http.MethodGet, "/enter?code=") {
		t.Error("an empty code signs in before there is a link")
	}
	link := p.SignInPath()
	if strings.Contains(link, url.QueryEscape(testToken)) || open(http.MethodGet, link+"x") || open(http.MethodHead, link) {
		t.Errorf("the link %s has the token, or a wrong request signs in", link)
	}
	if first, second := open(http.MethodGet, link), open(http.MethodGet, link); !first || second {
		t.Errorf("the link signs in: %t, and a second time: %t", first, second)
	}
}

// TestUsedSignInLink opens a link again, in the browser that it has signed in, and in another one.
func TestUsedSignInLink(t *testing.T) {
	p := New(Config{ID: "plain:alice", IsServed: true, Token: testToken})
	link := p.SignInPath()
	open := func(cookies ...*http.Cookie) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, link, nil)
		for _, c := range cookies {
			r.AddCookie(c)
		}
		p.ServeHTTP(w, r)
		return w
	}
	if w := open(open().Result().Cookies()...); w.Header().Get("Location") != "./" {
		t.Errorf("the same browser gets the status %d, want the dashboard", w.Code)
	}
	if page := open().Body.String(); !strings.Contains(page, "has already been used") || !strings.Contains(page, `name="token"`) {
		t.Errorf("another browser gets %q, want the reason and the form for the token", page)
	}
}

// TestTwoNodesOnOneHost signs in to the pages of two nodes. Browsers share cookies between ports.
func TestTwoNodesOnOneHost(t *testing.T) {
	cookies := map[string]*http.Cookie{}
	var pages []*Page
	for _, id := range []transport.VatID{"plain:alice", "plain:bob"} {
		p := New(Config{ID: id, IsServed: true, Token: "the token of " + string(id)})
		pages = append(pages, p)
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/enter", strings.NewReader(url.Values{"token": {p.cfg.Token}}.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		p.ServeHTTP(w, r)
		for _, c := range w.Result().Cookies() {
			cookies[c.Name] = c
		}
	}
	for _, p := range pages {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		for _, c := range cookies {
			r.AddCookie(c)
		}
		if !p.isAllowed(r) {
			t.Errorf("the page of %s asks for its token again", p.cfg.ID)
		}
	}
}

// TestSignInLeadsOnlyToViews names the page that follows the form for the token.
func TestSignInLeadsOnlyToViews(t *testing.T) {
	p := New(Config{ID: "plain:alice", IsServed: true, Token: testToken})
	for next, want := range map[string]string{
		"/handoffs": "/handoffs", "/?find=a": "/?find=a", "/actors?at=object%2Fa": "/actors?at=object%2Fa",
		"": "/", "/revoke": "/", "//other.example/vat": "/", `/\other.example`: "/", "https://other.example/vat": "/",
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/enter", nil)
		r.PostForm = url.Values{"token": {testToken}, "next": {next}}
		p.ServeHTTP(w, r)
		if got := w.Header().Get("Location"); got != "."+want {
			t.Errorf("with next=%q, signing in leads to %q, want %q", next, got, want)
		}
	}
}

// TestBearer sends the token as programs do. The name of the scheme is case-insensitive.
func TestBearer(t *testing.T) {
	p := New(Config{ID: "plain:alice", IsServed: true, Token: "the Token of alice"})
	for value, want := range map[string]bool{
		"Bearer the Token of alice": true, "bearer the Token of alice": true, "BEARER  the Token of alice ": true,
		"Bearer the token of alice": false, "Basic the Token of alice": false, "the Token of alice": false, "Bearer": false,
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("Authorization", value)
		if got := p.isAllowed(r); got != want {
			t.Errorf("with %q, isAllowed() = %t, want %t", value, got, want)
		}
	}
}

// TestLargeForm sends a large file without the token. The server must not read all of it.
func TestLargeForm(t *testing.T) {
	p := New(Config{ID: "plain:alice", IsServed: true, Token: "the token of alice"})
	form := strings.NewReader("--x\r\nContent-Disposition: form-data; name=\"a\"; filename=\"a\"\r\n\r\n" + strings.Repeat("x", 1<<20) + "\r\n--x--\r\n")
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/enter", form)
	r.Header.Set("Content-Type", "multipart/form-data; boundary=x")
	p.ServeHTTP(w, r)
	if w.Code != http.StatusForbidden || form.Len() == 0 {
		t.Errorf("the page answers %d, and leaves %d bytes", w.Code, form.Len())
	}
}

// TestCookieBehindProxy signs in through a proxy. If the browser uses HTTPS, the cookie must be sent only over HTTPS.
func TestCookieBehindProxy(t *testing.T) {
	p := New(Config{ID: "plain:alice", IsServed: true, Token: "the token of alice"})
	for _, proto := range []string{"http", "https"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/enter", nil)
		r.Header.Set("X-Forwarded-Proto", proto)
		r.PostForm = url.Values{"token": {p.cfg.Token}}
		p.ServeHTTP(w, r)
		if c := w.Result().Cookies(); len(c) != 1 || c[0].Secure != (proto == "https") {
			t.Errorf("by %s the cookies are %v", proto, c)
		}
	}
}
