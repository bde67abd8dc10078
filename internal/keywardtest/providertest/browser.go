package providertest

import (
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"time"

	"keyward/internal/keywardtest/must"
)

const password = "correct horse" // everybody's, as in provider.js

// Parts of the provider's pages, which have one form each.
var (
	formAction  = regexp.MustCompile(`<form[^>]* action="([^"]*)"`)
	hiddenField = regexp.MustCompile(`<input type="hidden" name="([^"]*)" value="([^"]*)"`)
)

// SignIn opens an authorization URL in a new browser and signs in as a person, or cancels if name is empty. It returns the URL to which the provider
// then sends the browser, without opening it.
func (p *Provider) SignIn(address, name string) *url.URL {
	p.t.Helper()
	response, page := p.browse(address, signInFields(name))
	back, err := response.Location()
	if err != nil {
		p.t.Fatalf("the provider did not send the browser back: %s\n%s", response.Status, page)
	}
	return back
}

func signInFields(name string) url.Values {
	if name == "" {
		return url.Values{"cancel": {"yes"}}
	}
	return url.Values{"login": {name}, "password": {password}}
}

// browse opens an address and submits the provider's forms with the typed fields, until a page has no form or leads away from the provider.
func (p *Provider) browse(address string, typed url.Values) (*http.Response, string) {
	p.t.Helper()
	jar, _ := cookiejar.New(nil) // never fails
	browser := &http.Client{Jar: jar, Timeout: time.Minute, CheckRedirect: func(next *http.Request, _ []*http.Request) error {
		if "http://"+next.URL.Host != p.Issuer {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	defer browser.CloseIdleConnections()
	response, err := browser.Get(address)
	for forms := 0; ; forms++ {
		must.Do(p.t, err)
		body, readErr := io.ReadAll(response.Body)
		_ = response.Body.Close()
		must.Do(p.t, readErr)
		page := string(body)
		if !strings.Contains(page, "<form") || forms == 5 { // a form that returns has refused the input
			return response, page
		}
		target, fields := response.Request.URL.String(), url.Values{}
		if action := formAction.FindStringSubmatch(page); action != nil {
			target = html.UnescapeString(action[1])
		}
		for _, field := range hiddenField.FindAllStringSubmatch(page, -1) {
			fields.Set(field[1], html.UnescapeString(field[2]))
		}
		for name, values := range typed {
			if strings.Contains(page, `name="`+name+`"`) {
				fields[name] = values
			}
		}
		response, err = browser.PostForm(target, fields)
	}
}
