package oidc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/oauth2"

	"keyward/internal/base/secret"
)

// maxUserinfo limits the userinfo in bytes. It is stored with each sign-in.
const maxUserinfo = 64 << 10

// claimSet has claims by name.
type claimSet map[string]json.RawMessage

func claimsIn(object []byte) (all claimSet, err error) {
	if json.Unmarshal(object, &all) != nil || all == nil {
		return nil, errors.New("the provider's claims are not a JSON object")
	}
	return all, nil
}

// text returns a claim, or "" if it is not a string.
func (s claimSet) text(name string) (value string) {
	_ = json.Unmarshal(s[name], &value)
	return value
}

// tokenClaims describe a token or a sign-in, so the userinfo cannot supply them.
var tokenClaims = []string{"iss", "sub", "aud", "azp", "client_id", "exp", "nbf", "iat", "jti", "nonce", "amr", "acr", "auth_time"}

// isTokenClaim ignores case like encoding/json, for which "Sub" would replace the subject.
func isTokenClaim(name string) bool {
	return slices.ContainsFunc(tokenClaims, func(reserved string) bool { return strings.EqualFold(reserved, name) })
}

// add adds the claims of a userinfo that s lacks, and returns the names of all that count. email_verified only counts together with its address.
func (s claimSet) add(userinfo claimSet) (names []string) {
	switch address := s.text("email"); {
	case address == "":
		delete(s, "email")
		delete(s, "email_verified")
	case address != userinfo.text("email"):
		delete(userinfo, "email_verified")
	}
	for name, value := range userinfo {
		if names = append(names, name); s[name] == nil {
			s[name] = value
		}
	}
	slices.Sort(names)
	return names
}

// find returns the claim at a path such as realm_access.roles, or nil if it is absent or null.
func (s claimSet) find(path string) json.RawMessage {
	if s[path] != nil && string(s[path]) != "null" {
		return s[path]
	}
	for name, value := range s {
		if rest, ok := strings.CutPrefix(path, name+"."); ok {
			members, _ := claimsIn(value) // only objects have members
			if found := members.find(rest); found != nil {
				return found
			}
		}
	}
	return nil
}

// remove deletes the claim at a path, and keeps its siblings.
func (s claimSet) remove(path string) {
	delete(s, path)
	for name, value := range s {
		rest, ok := strings.CutPrefix(path, name+".")
		if members, err := claimsIn(value); ok && err == nil {
			members.remove(rest)
			s[name], _ = json.Marshal(members)
		}
	}
}

// complete adds the userinfo to the claims of an ID token. Okta and Authelia have groups only there. old is nil unless this is a renewal.
func (v *Verifier) complete(ctx context.Context, c Client, provider Configuration, all claimSet, tokens *oauth2.Token, old *Identity) (who *Identity, err error) {
	who = &Identity{RefreshToken: secret.FromString(tokens.RefreshToken)}
	if provider.Userinfo != "" && !c.SkipUserinfo {
		userinfo, err := v.userinfo(ctx, provider, tokens.AccessToken)
		if err != nil {
			return nil, err
		}
		if userinfo.text("sub") != all.text("sub") { // OpenID Connect Core 1.0, section 5.3.2
			return nil, &AnswerError{"contains the userinfo of a different user"}
		}
		who.FromUserinfo = all.merge(userinfo, c.GroupsClaim, old)
	}
	who.Claims, err = json.Marshal(all)
	return who, err
}

// merge calls add, but prefers the userinfo's groups at a renewal, because a renewed ID token may repeat the groups of the sign-in. Providers
// leave out empty claims. So if the claim disappears from the userinfo, the person has no group.
func (s claimSet) merge(userinfo claimSet, groupsClaim string, old *Identity) (names []string) {
	maps.DeleteFunc(userinfo, func(name string, value json.RawMessage) bool { return isTokenClaim(name) || string(value) == "null" })
	groups := userinfo.find(groupsClaim)
	hadGroups := old != nil && slices.Contains(old.FromUserinfo, groupsClaim)
	if groups == nil && !hadGroups {
		return s.add(userinfo)
	}
	sameAddress := groupsClaim == "email" && s.text("email") == userinfo.text("email") // it stays verified
	if old != nil && !sameAddress {
		s.remove(groupsClaim)
	}
	if names = s.add(userinfo); !slices.Contains(names, groupsClaim) {
		names = append(names, groupsClaim)
	}
	if groups != nil && s.find(groupsClaim) == nil {
		s[groupsClaim] = groups // add does not look into objects, and a name with dots counts like a nested claim
	}
	return names
}

// userinfo reads the claims about the holder of an access token, as JSON or as a signed token.
func (v *Verifier) userinfo(ctx context.Context, provider Configuration, accessToken string) (claimSet, error) {
	if err := checkURL(provider.Issuer, provider.Userinfo); err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, provider.Userinfo, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+accessToken)
	response, err := v.direct().Do(request)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	defer func() { _ = response.Body.Close() }()
	if status := response.StatusCode; isTemporary(status) {
		return nil, statusError(provider.Userinfo, status)
	} else if status != http.StatusOK {
		return nil, &AnswerError{fmt.Sprintf("to the userinfo request has status %d. If that happens for all users, "+
			"and ID tokens contain the groups, an administrator can add --no-userinfo to keyward admin sign-in add", status)}
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxUserinfo+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: reading %s: %w", ErrUnreachable, provider.Userinfo, err)
	case len(text) > maxUserinfo:
		return nil, &AnswerError{fmt.Sprintf("has a userinfo of more than %d bytes", maxUserinfo)}
	case strings.HasPrefix(response.Header.Get("Content-Type"), "application/jwt"):
		signed, err := v.verifyText(ctx, provider.Issuer, strings.TrimSpace(string(text)))
		if err != nil {
			return nil, err
		}
		text = signed.JSON
	}
	return claimsIn(text)
}
