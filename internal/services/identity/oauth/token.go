package oauth

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/sts"
)

// tokenInput is the body of CreateOAuth2Token. RevokeOAuth2Token needs only the refresh token.
type tokenInput struct {
	ClientID     string `json:"clientId"`
	GrantType    string `json:"grantType"`
	Code         string `json:"code"`
	RedirectURI  string `json:"redirectUri"`
	CodeVerifier string `json:"codeVerifier"`
	RefreshToken string `json:"refreshToken"`
}

func parseInput(r *operation.Request) (in tokenInput, _ error) {
	if json.Unmarshal(r.Body, &in) != nil {
		return in, invalid("The body must be a JSON object whose members are strings.")
	}
	return in, nil
}

type tokenOutput struct {
	AccessToken  accessToken `json:"accessToken"`
	TokenType    string      `json:"tokenType"`
	ExpiresIn    int         `json:"expiresIn"` // seconds
	RefreshToken string      `json:"refreshToken,omitempty"`
	IDToken      string      `json:"idToken,omitempty"`
}

type accessToken struct {
	AccessKeyID     string `json:"accessKeyId"`
	SecretAccessKey string `json:"secretAccessKey"`
	SessionToken    string `json:"sessionToken"`
}

func respond(status int, value any) *operation.Response {
	body, _ := json.Marshal(value) // this package's values have only strings and numbers
	return &operation.Response{Status: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: body}
}

func (s *service) createToken(ctx context.Context, c *operation.Call, r *operation.Request) (*operation.Response, error) {
	input, err := parseInput(r)
	if err != nil {
		return nil, err
	}
	c.Event.Request.Add("client_id", input.ClientID)
	c.Event.Request.Add("grant_type", input.GrantType)
	var out tokenOutput
	switch input.GrantType {
	case "authorization_code":
		out, err = s.redeem(ctx, c, input, r.Header)
		err = tokenFault(err, errCodeExpired)
	case "refresh_token":
		out, err = s.renew(ctx, c, input, r.Header)
		err = tokenFault(err, errTokenExpired)
	default:
		err = invalid("The grantType must be authorization_code or refresh_token.")
	}
	return respond(http.StatusOK, out), err
}

// redeem exchanges a code for the first session and a refresh token. The console gets only a session, because it keeps no secret for long.
func (s *service) redeem(ctx context.Context, c *operation.Call, input tokenInput, h http.Header) (out tokenOutput, _ error) {
	in, err := s.find(ctx, input.Code)
	if err != nil {
		return out, err
	}
	req := in.Request
	code := req.boundCode(input.Code, browserOf(h, in.Address))
	if !in.Code.matches(code) || !req.isVerifier(input.CodeVerifier) || input.ClientID != req.Client || input.RedirectURI != req.RedirectURI {
		return out, errEnded
	}
	var key, token string
	if req.Client != Console {
		if key, err = verifyProof(h, in.Address, TokenPath, s.identity.Now()); err != nil {
			return out, err
		}
		token = in.ID + "." + rand.Text()
	}
	session, err := s.open(ctx, c, in, func(tx identity.Tx, present *signIn) error {
		switch {
		case present.Code == nil || present.RoleID != in.RoleID:
			return errEnded
		case req.Client == Console:
			return tx.DeleteSignIns(in.ID)
		}
		present.Code, present.RefreshToken, present.Key, present.Expires = nil, digestOf(token), key, present.Ends
		return s.put(tx, present)
	})
	if err != nil {
		return out, err
	}
	out = s.output(session, token)
	out.IDToken = idToken(in, session)
	return out, nil
}

// renew opens another session. The refresh token stays the same, because several programs share it, and it is useless without the key.
func (s *service) renew(ctx context.Context, c *operation.Call, input tokenInput, h http.Header) (out tokenOutput, _ error) {
	in, err := s.findOwn(ctx, input.RefreshToken, h, TokenPath)
	if err != nil {
		return out, err
	}
	if input.ClientID != in.Request.Client {
		return out, errEnded
	}
	if !s.renewals.Take(in.ID, 1, renewalsOfSignIn, s.identity.Now()) { // before the caller is known, so that it has no event
		return out, errTooManyRenewals
	}
	if _, err := s.identify(ctx, c, in); err != nil {
		return out, err
	}
	if in, err = s.confirmed(ctx, c, in); err != nil {
		return out, err
	}
	session, err := s.open(ctx, c, in, func(identity.Tx, *signIn) error { return nil })
	if err != nil {
		return out, err
	}
	return s.output(session, input.RefreshToken), nil
}

// findOwn returns the sign-in of a refresh token, if the request to a path proves its key.
func (s *service) findOwn(ctx context.Context, token string, h http.Header, path string) (*signIn, error) {
	in, err := s.find(ctx, token)
	if err != nil {
		return nil, err
	}
	if !in.RefreshToken.matches(token) {
		return nil, errEnded
	}
	key, err := verifyProof(h, in.Address, path, s.identity.Now())
	if err == nil && key != in.Key {
		err = invalid("The DPoP proof uses a different key from the one that the refresh token was issued for.")
	}
	return in, err
}

// open opens a session if the role's trust policy allows it now. Its transaction fails if the sign-in has ended, and otherwise calls with.
func (s *service) open(ctx context.Context, c *operation.Call, in *signIn, with func(identity.Tx, *signIn) error) (sts.Session, error) {
	p, err := s.identify(ctx, c, in)
	if err != nil {
		return sts.Session{}, err
	}
	role, err := s.identity.EntityByID(ctx, in.RoleID)
	if errors.Is(err, fault.ErrNotFound) {
		err = iam.AccessDenied("The role of this sign-in no longer exists. Sign in again.")
	}
	if err != nil {
		return sts.Session{}, err
	}
	limit := in.sessionLimit(p, s.identity.Now())
	if limit < shortestSession {
		return sts.Session{}, errEnded
	}
	return p.Open(ctx, role, in.ID, limit, func(tx identity.Tx) error {
		present, err := s.load(ctx, tx, in.ID)
		if err != nil {
			return err
		}
		return with(tx, present)
	})
}

func (s *service) output(session sts.Session, refreshToken string) tokenOutput {
	return tokenOutput{
		AccessToken: accessToken{*session.AccessKeyId, *session.SecretAccessKey, *session.SessionToken},
		TokenType:   "aws_sigv4", RefreshToken: refreshToken, ExpiresIn: max(1, int(session.Expiration.Sub(s.identity.Now())/time.Second)),
	}
}

// idToken names the session for the AWS CLI, which verifies no signature. It has none (RFC 7519, section 6), so that it proves nothing to anybody.
func idToken(in *signIn, session sts.Session) string {
	claims, _ := json.Marshal(map[string]any{"iss": in.Address, "sub": loginSession(in, session), "aud": in.Request.Client, "exp": session.Expiration.Unix()})
	return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(claims) + "."
}

// loginSession returns the session's ARN with the installation's host before the role. The AWS CLI and the SDKs keep one file for each such name,
// whatever the endpoint, and installations may have the same account and roles. They read only the account, and `keyward login` only the end.
func loginSession(in *signIn, session sts.Session) string {
	if in.Request.Client == Console { // it shows the ARN
		return session.ARN
	}
	_, host, _ := strings.Cut(in.Address, "://")
	return strings.Replace(session.ARN, "/", "/"+host+"/", 1)
}

// revoke ends a sign-in. Like in RFC 7009, section 2.2, an unknown token is no error.
func (s *service) revoke(ctx context.Context, c *operation.Call, r *operation.Request) (*operation.Response, error) {
	input, err := parseInput(r)
	if err != nil {
		return nil, err
	}
	in, err := s.findOwn(ctx, input.RefreshToken, r.Header, RevokePath)
	if err == nil {
		err = s.end(ctx, c, in)
	}
	if errors.Is(err, errEnded) {
		err = nil
	}
	return respond(http.StatusOK, struct{}{}), err
}
