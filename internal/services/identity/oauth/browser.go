package oauth

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/oauth2"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/oauth/pages"
	"keyward/internal/services/identity/signin"
	"keyward/internal/services/identity/sts"
)

func show(status int, p pages.Page) *operation.Response {
	header, body := pages.Render(p)
	return &operation.Response{Status: status, Header: header, Body: body}
}

func redirect(to string) *operation.Response {
	return &operation.Response{Status: http.StatusSeeOther, Header: http.Header{"Location": {to}, "Referrer-Policy": {"no-referrer"}}}
}

// providers returns the providers with which people sign in through the installation.
func (s *service) providers(ctx context.Context) ([]sts.Provider, error) {
	all, err := s.people.Providers(ctx)
	return slices.DeleteFunc(all, func(p sts.Provider) bool { return p.URL == "" }), err
}

// providerNamed returns the provider with the name in a request's path.
func (s *service) providerNamed(ctx context.Context, r *operation.Request) (sts.Provider, error) {
	all, err := s.providers(ctx)
	i := slices.IndexFunc(all, func(p sts.Provider) bool { return signin.CallbackName(p.ID) == r.Query.Get("name") })
	if i < 0 {
		return sts.Provider{}, cmp.Or(err, invalid("This identity provider is not registered with the installation. Sign in again."))
	}
	return all[i], nil
}

// chooseProvider leads to redirectToProvider at the installation's own address. So the cookie belongs to the host that the provider sends the
// browser back to, whichever address the program has opened.
func (s *service) chooseProvider(ctx context.Context, _ *operation.Call, r *operation.Request) (*operation.Response, error) {
	req, err := parseRequest(r.Query)
	if err != nil {
		return nil, err
	}
	all, err := s.providers(ctx)
	if err != nil {
		return nil, err
	}
	var links []pages.Provider
	refusal := invalid("No matching identity provider is configured for this sign-in. " +
		"An administrator can add one with keyward admin sign-in add --url.")
	for _, p := range all {
		if req.Provider != "" && !strings.EqualFold(req.Provider, p.ID) {
			continue
		}
		if refusal = req.checkRedirect(p.URL); refusal == nil {
			links = append(links, pages.Provider{Name: p.Name, URL: req.link(p.URL, AuthorizePath+"/"+signin.CallbackName(p.ID))})
		}
	}
	switch len(links) {
	case 0:
		return nil, refusal
	case 1:
		return redirect(links[0].URL), nil
	default:
		return show(http.StatusOK, pages.Providers{Providers: links}), nil
	}
}

func (s *service) redirectToProvider(ctx context.Context, _ *operation.Call, r *operation.Request) (*operation.Response, error) {
	req, err := parseRequest(r.Query)
	if err != nil {
		return nil, err
	}
	p, err := s.providerNamed(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := req.checkRedirect(p.URL); err != nil {
		return nil, err
	}
	b := cmp.Or(browserOf(r.Header, p.URL), newBrowser())
	a := attempt{req, rand.Text(), oauth2.GenerateVerifier(), s.identity.Now().Add(attemptLifetime).Unix()}
	state, err := s.sealAttempt(a, b, p.RedirectURI())
	if err != nil {
		return nil, err
	}
	to, err := s.people.AuthorizationURL(ctx, p.ID, a.with(state))
	if err != nil {
		return nil, repeatable{err, req, p.URL}
	}
	response := redirect(to)
	response.Header.Set("Set-Cookie", b.cookie(p.URL).String())
	return response, nil
}

// callback receives the provider's answer. The state opens only at the redirect URI that it was made for, so no code reaches another provider.
func (s *service) callback(ctx context.Context, c *operation.Call, r *operation.Request) (*operation.Response, error) {
	provider, err := s.providerNamed(ctx, r)
	if err != nil {
		return nil, err
	}
	b := browserOf(r.Header, provider.URL)
	a, err := s.openAttempt(r.Query.Get("state"), b, provider.RedirectURI())
	if err != nil {
		return nil, err
	}
	a.addToEvent(c)
	in, p, err := s.authenticate(ctx, c, provider, a, r.Query)
	var response *operation.Response
	if err == nil {
		response, err = s.ask(ctx, c, in, p, b)
	}
	if err != nil {
		return nil, repeatable{err, a.request, provider.URL}
	}
	return response, nil
}

// authenticate redeems the code in a provider's answer, and returns a sign-in that is not stored yet.
func (s *service) authenticate(ctx context.Context, c *operation.Call, provider sts.Provider, a attempt, answer url.Values) (*signIn, *sts.Person, error) {
	now := s.identity.Now()
	if now.Unix() >= a.Expires {
		return nil, nil, errEnded
	}
	if err := s.people.AdmitCode(c, provider.ID); err != nil {
		return nil, nil, err
	}
	who, err := s.people.Exchange(ctx, provider.ID, a.with(""), answer)
	if err != nil {
		return nil, nil, err
	}
	in := &signIn{
		identity.SignIn{ID: rand.Text(), Expires: now.Add(questionLifetime)},
		state{Request: a.request, Provider: provider.ID, Added: provider.Created(), Address: provider.URL, Who: *who},
	}
	p, err := s.identify(ctx, c, in)
	if err != nil {
		return nil, nil, err
	}
	in.Holder, in.Ends = p.Holder(), now.Add(in.lifetime(p))
	return in, p, nil
}

// ask stores a sign-in, and asks whether the person has begun it here. A false installation can send the browser to the true one, and would then
// get the code from the person's program. The console's code works only in this browser, so it only needs a role.
func (s *service) ask(ctx context.Context, c *operation.Call, in *signIn, p *sts.Person, b browser) (*operation.Response, error) {
	roles, err := offeredRoles(ctx, p, in.Request.Role)
	if err != nil {
		return nil, err
	}
	ticket := in.ID + "." + rand.Text()
	in.Ticket = digestOf(ticket + string(b))
	if in.Request.Client == Console && len(roles) == 1 {
		c.AddResource("AWS::IAM::Role", roles[0].ARN())
		return s.grant(in, roles[0], ticket, b), s.insert(ctx, c.Event, in, p)
	}
	q := pages.Question{
		Address: in.Address, Provider: p.Provider.Name, Person: p.Name, Renewable: !in.Who.RefreshToken.Empty(),
		Remote: in.Request.Client == CrossDevice, Console: in.Request.Client == Console,
		RedirectURI: in.Request.RedirectURI, Action: in.Address + ConfirmationPath, Ticket: ticket,
	}
	if !q.Console {
		q.Lasts = in.Ends.Sub(in.Expires) + questionLifetime
	}
	for _, role := range roles {
		q.Roles = append(q.Roles, pages.Role{Name: role.Name, ARN: role.ARN(), Description: role.Role.Description})
	}
	return show(http.StatusOK, q), s.insert(ctx, c.Event, in, p)
}

// offeredRoles returns the person's roles, or the one with a name or ARN if only is not empty.
func offeredRoles(ctx context.Context, p *sts.Person, only string) ([]*identity.Entity, error) {
	roles, err := p.Roles(ctx)
	if err != nil || only == "" {
		return roles, err
	}
	var names []string
	for _, role := range roles {
		if strings.EqualFold(role.Name, only) || role.ARN() == only {
			return []*identity.Entity{role}, nil
		}
		names = append(names, role.Name)
	}
	return nil, iam.AccessDenied("%s may not assume the role %.256q, only %s.", p.Name, only, strings.Join(names, ", "))
}

// confirm receives the answer to the question. Other websites cannot forge it, because they lack the ticket, and their own fits no other browser.
func (s *service) confirm(ctx context.Context, c *operation.Call, r *operation.Request) (*operation.Response, error) {
	form, err := url.ParseQuery(string(r.Body))
	if err != nil {
		return nil, invalid("The form contains a syntax error.")
	}
	ticket := form.Get(pages.FieldTicket)
	in, err := s.find(ctx, ticket)
	if err != nil {
		return nil, err
	}
	b := browserOf(r.Header, in.Address)
	if b == "" || !in.Ticket.matches(ticket+string(b)) {
		return nil, errEnded
	}
	in.Request.addToEvent(c)
	if form.Get(pages.FieldAnswer) != pages.Yes { // also after a yes, if the person goes back
		c.Event.ErrorCode, c.Event.ErrorMessage = audit.Denied, "The user declined the sign-in."
		return show(http.StatusOK, pages.Declined{Address: in.Address}), s.end(ctx, c, in)
	}
	p, err := s.identify(ctx, c, in)
	if err != nil {
		return nil, err
	}
	roles, err := offeredRoles(ctx, p, cmp.Or(in.Request.Role, form.Get(pages.FieldRole)))
	if err != nil {
		return nil, repeatable{err, in.Request, in.Address}
	}
	if len(roles) > 1 {
		return nil, invalid("Go back, and choose a role.")
	}
	c.AddResource("AWS::IAM::Role", roles[0].ARN())
	var response *operation.Response
	_, err = s.update(ctx, c.Event, in.ID, func(in *signIn) error {
		if in.RefreshToken != nil {
			return invalid("This sign-in is complete. You can close this page.")
		}
		response = s.grant(in, roles[0], ticket, b)
		return nil
	})
	return response, err
}

// grant sets the role and the code of a sign-in, and returns the response that delivers the code. The code is derived from the browser's secrets,
// so that a double click gives the same one.
func (s *service) grant(in *signIn, role *identity.Entity, ticket string, b browser) *operation.Response {
	code := in.ID + "." + base64.RawURLEncoding.EncodeToString(digestOf("code "+ticket+string(b)))
	if in.Code == nil {
		in.Expires = s.identity.Now().Add(codeLifetime)
	}
	in.RoleID, in.Code = role.ID, digestOf(in.Request.boundCode(code, b))
	answer := url.Values{"code": {code}, "state": {in.Request.State}, "iss": {in.Address}}.Encode() // iss: RFC 9207
	if in.Request.Client == CrossDevice {
		return show(http.StatusOK, pages.Code{Address: in.Address, Code: base64.StdEncoding.EncodeToString([]byte(answer)), Lasts: codeLifetime})
	}
	return redirect(in.Request.RedirectURI + "?" + answer)
}
