//go:build long

package company

import (
	"crypto/tls"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"keyward/internal/base/usertext"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/identity/oauth/pages"
)

// providerPages signs a person in at an authorization URL, and returns the URL to which the provider sends the browser back.
type providerPages func(address, name string) *url.URL

// browser is a person's browser without scripts. e2e/console shows the same pages to Chromium.
type browser struct {
	t        *testing.T
	client   *http.Client
	person   string
	provider string // the host
	pages    providerPages
}

// newBrowser returns a browser that trusts a CA's file. It reaches hostName through the route, which may be nil.
func newBrowser(t *testing.T, person, issuer string, pages providerPages, caFile string, via *route) *browser {
	b := &browser{t: t, person: person, provider: must.Get(url.Parse(issuer)).Host, pages: pages}
	b.client = &http.Client{
		Jar: must.Get(cookiejar.New(nil)), Timeout: time.Minute,
		Transport: &http.Transport{
			TLSClientConfig: &tls.Config{RootCAs: must.Get(usertext.Roots([]byte(read(caFile))))}, DisableKeepAlives: true,
			Proxy: func(r *http.Request) (*url.URL, error) {
				if r.URL.Host != hostName {
					return nil, nil
				}
				return url.Parse(via.url)
			},
		},
		CheckRedirect: func(next *http.Request, _ []*http.Request) error {
			if next.URL.Host == b.provider {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}
	return b
}

// page is what the browser shows.
type page struct {
	*browser
	url  *url.URL
	html string
}

// open follows a link and its redirects. At the provider, the person signs in.
func (b *browser) open(link string) page {
	b.t.Helper()
	if must.Get(url.Parse(link)).Host == b.provider {
		link = b.pages(link, b.person).String()
	}
	return b.show(b.client.Get(link))
}

func (b *browser) show(response *http.Response, err error) page {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if provider, err := response.Location(); err == nil {
		return b.open(provider.String())
	}
	return page{b, response.Request.URL, string(must.Get(io.ReadAll(response.Body)))}
}

var (
	markup     = regexp.MustCompile(`(?s)<style.*?</style>|<script.*?</script>|<[^>]*>`)
	formAction = regexp.MustCompile(`<form[^>]* action="([^"]*)"`)
	ticket     = regexp.MustCompile(`name="` + pages.FieldTicket + `" value="([^"]*)"`)
	firstRole  = regexp.MustCompile(`name="` + pages.FieldRole + `" value="([^"]*)"`)
	remoteCode = regexp.MustCompile(`[A-Za-z0-9+/]{80,}=*`)
)

func (p page) text() string { return html.UnescapeString(markup.ReplaceAllString(p.html, "")) }

// shows fails the test unless the page has a text.
func (p page) shows(text string) page {
	p.t.Helper()
	if !strings.Contains(p.text(), text) {
		p.t.Fatalf("%s does not show %q:\n%s", p.url.Path, text, p.text())
	}
	return p
}

// answer answers the installation's question, with the first role that it offers.
func (p page) answer(answer string) page {
	p.t.Helper()
	find := func(part *regexp.Regexp) string {
		p.t.Helper()
		found := part.FindStringSubmatch(p.html)
		if found == nil {
			p.t.Fatalf("%s has no %s:\n%s", p.url.Path, part, p.text())
		}
		return html.UnescapeString(found[1])
	}
	form := url.Values{pages.FieldTicket: {find(ticket)}, pages.FieldRole: {find(firstRole)}, pages.FieldAnswer: {answer}}
	request := must.Get(http.NewRequest(http.MethodPost, must.Get(p.url.Parse(find(formAction))).String(), strings.NewReader(form.Encode())))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Origin", p.url.Scheme+"://"+p.url.Host)
	return p.show(p.client.Do(request))
}

// confirm signs in at a link and confirms the question. It returns the code to paste, if the last page has one.
func (b *browser) confirm(link string) string {
	b.t.Helper()
	return remoteCode.FindString(b.open(link).answer(pages.Yes).text())
}
