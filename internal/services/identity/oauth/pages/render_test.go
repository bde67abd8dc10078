package pages

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// The tests in e2e/console use the pages in a browser.

func TestTextsOfOthersStayText(t *testing.T) {
	const text, link = "\"><b>gnp\u202e.exe", "javascript:alert(1)"
	role := Role{Name: "developer", ARN: `"><b>`, Description: text}
	for _, p := range []Page{
		Providers{[]Provider{{Name: text, URL: link}}},
		Question{Address: text, Provider: text, Person: text, Roles: []Role{role}},
		Question{Address: text, Provider: text, Person: text, Roles: []Role{role, role}},
		Question{Provider: text, Person: text, Roles: []Role{role, role}, Console: true, RedirectURI: link},
		Code{Address: text, Code: "<b>"},
		Declined{Address: text},
		Failure{Cause: ByPerson, Message: text, Again: link, OtherAccount: link},
	} {
		_, body := Render(p)
		if page := string(body); !strings.Contains(page, `&lt;b&gt;gnp\u202e.exe`) || regexp.MustCompile("<b>|\u202e|"+`javascript:`).MatchString(page) {
			t.Errorf("%+v:\n%s", p, page[strings.Index(page, "<body>"):])
		}
	}
}

func TestFormLeadsOnlyToTheProgram(t *testing.T) {
	for _, test := range []struct {
		page Page
		want string
	}{
		{Question{RedirectURI: "http://127.0.0.1:4711/oauth/callback;script-src *"}, "'self' http://127.0.0.1:4711"},
		{Question{RedirectURI: "http://localhost:4711/"}, "'self' http://localhost:4711"},
		{Question{RedirectURI: "http://[::1]:4711/"}, "'self' http://*:4711"},
		{Question{RedirectURI: "http://other.example/"}, "'self'"},
		{Question{RedirectURI: "https://localhost:8443/console/", Console: true}, "'self'"},
		{Code{}, "'none'"},
	} {
		header, _ := Render(test.page)
		if got := header.Get("Content-Security-Policy"); !strings.HasSuffix(got, "; frame-ancestors 'none'; form-action "+test.want) {
			t.Errorf("%+v: %s", test.page, got)
		}
	}
}

func TestPagesExplain(t *testing.T) {
	for want, p := range map[string]Page{
		"Up to 12 hours": Question{Lasts: 12 * time.Hour, Renewable: true},
		"1 hour, because <bdi>Okta</bdi> issued no refresh token": Question{Lasts: time.Hour, Provider: "Okta"},
		"expires in 5 minutes":           Code{Lasts: 5 * time.Minute},
		"The identity provider failed":   Failure{Cause: ByProvider},
		"keyward cannot sign you in now": Failure{Cause: ByInstallation},
		"You are not signed in":          Failure{Cause: ByPerson},
		"repeat the command":             Failure{Cause: ByRequest},
	} {
		if _, body := Render(p); !strings.Contains(string(body), want) {
			t.Errorf("%+v lacks %q", p, want)
		}
	}
}

func TestColoursAreTheConsoles(t *testing.T) {
	console, err := os.ReadFile("../../../../console/web/console.css")
	if err != nil {
		t.Fatal(err)
	}
	for _, colour := range regexp.MustCompile(`--[\w-]+: light-dark.*;`).FindAllString(style, -1) {
		if !strings.Contains(string(console), colour) {
			t.Errorf("console.css lacks %s", colour)
		}
	}
}
