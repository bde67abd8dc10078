package signin

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"fmt"
	"strings"
)

// ClaimKey is the prefix of the condition keys for the claims of a sign-in, as in keyward:claim/groups. Only trust policies have them.
const ClaimKey = "keyward:claim/"

// Person is the subject of a verified token.
type Person struct {
	// Name is the value of the name claim. It is empty if the token has none, or an unverified address that the settings do not allow.
	Name string
	// SessionName stands for Name, or else for the token's subject. Different names and subjects have different session names.
	SessionName string
	// Refusal is set if the person must not sign in without a name. It says why.
	Refusal string
	// Keys are the condition keys for the token's claims, in lower case.
	Keys map[string][]string

	groupsClaim string
	overage     bool // the provider left out the groups because there are too many
}

// Person reads the claims of a token whose signature was verified.
func (s Settings) Person(subject string, token json.RawMessage) (*Person, error) {
	var claims map[string]any
	if err := json.Unmarshal(token, &claims); err != nil {
		return nil, err
	}
	addNested(claims)
	p := &Person{Keys: conditionKeys(claims), groupsClaim: s.GroupsClaim, SessionName: SubjectName(subject)}
	if claims[s.GroupsClaim] == nil { // a claim whose name differs in case must not stand in for it
		delete(p.Keys, ClaimKey+strings.ToLower(s.GroupsClaim))
	}
	// Many providers let people enter any address. Amazon Cognito writes email_verified as a string.
	verified := claims["email_verified"] == true || claims["email_verified"] == "true"
	if !verified {
		delete(p.Keys, ClaimKey+"email")
	}
	switch name, _ := claims[s.NameClaim].(string); {
	case name != "" && (verified || s.NameClaim != "email" || s.Unverified == AllowUnverified):
		p.Name, p.SessionName = name, SessionName(name)
	case s.NameClaim != "email" || s.Unverified != RefuseUnverified:
	case name == "":
		p.Refusal = `The token has no claim "email", so it has no verified address. Ask an administrator to check the scopes and the name claim.`
	default:
		p.Refusal = fmt.Sprintf("The identity provider has not verified the address %q: "+
			"the token's email_verified claim is not true. Verify it there. If users cannot edit their addresses, "+
			"an administrator can add --unverified-email allow to keyward admin sign-in add.", name)
	}
	// Microsoft identity platform, "ID token claims reference", "Groups overage claim".
	elsewhere, _ := claims["_claim_names"].(map[string]any)
	p.overage = elsewhere[s.GroupsClaim] != nil || claims["hasgroups"] == true
	return p, nil
}

// conditionKeys returns a key for each claim that is a string, a Boolean or a list of strings. A string is one value, even if it has
// commas. Condition keys ignore case, so claims whose names differ only in case have none.
func conditionKeys(claims map[string]any) map[string][]string {
	keys, seen := map[string][]string{}, map[string]bool{}
	for name, value := range claims {
		key := ClaimKey + strings.ToLower(name)
		if seen[key] {
			delete(keys, key)
			continue
		}
		seen[key] = true
		switch value := value.(type) {
		case string, bool:
			keys[key] = []string{fmt.Sprint(value)}
		case []any:
			for _, element := range value {
				if text, ok := element.(string); ok {
					keys[key] = append(keys[key], text)
				}
			}
		}
	}
	return keys
}

// Lengths of a session's name (AWS STS API Reference, AssumeRole), and of the hash that ends a shortened one.
const (
	minName    = 2
	maxName    = 64
	hashLength = 16 // 80 bits
)

// SubjectPrefix begins the session name of a person without a name.
const SubjectPrefix = "sub,"

// SubjectName returns the session name of a person without a name.
func SubjectName(subject string) string { return sessionName(SubjectPrefix, subject) }

// SessionName returns the session name of a person with a name.
func SessionName(name string) string { return sessionName("", name) }

// sessionName escapes text like quoted-printable: o'brien is o=27brien. Commas are escaped too, so that they can mark the end of the
// prefix, and the hash of a name whose length does not fit.
func sessionName(prefix, text string) string {
	name := []byte(prefix)
	for _, c := range []byte(text) {
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("_+.@-", c) >= 0 {
			name = append(name, c)
		} else {
			name = fmt.Appendf(name, "=%02X", c)
		}
	}
	if minName <= len(name) && len(name) <= maxName {
		return string(name)
	}
	hash := sha256.Sum256(name)
	return string(name[:min(len(name), maxName-hashLength-1)]) + "," + base32.StdEncoding.EncodeToString(hash[:])[:hashLength]
}

// shownGroups limits the groups in a message.
const shownGroups = 10

// DescribeGroups returns the sentences about the person's groups that explain a refusal.
func (p *Person) DescribeGroups() string {
	groups := p.Keys[ClaimKey+strings.ToLower(p.groupsClaim)]
	switch {
	case len(groups) == 0 && p.overage:
		return "The identity provider left the groups out of the token, because there are too many. " +
			"Ask an administrator to configure the provider to send only the groups that are assigned to keyward."
	case len(groups) == 0:
		return fmt.Sprintf("The token has no group in its claim %q. Ask an administrator to add you to a group, "+
			"and to check that the identity provider sends groups.", p.groupsClaim)
	case len(groups) > shownGroups:
		return fmt.Sprintf("The token has the groups %q and %d more. Ask an administrator for a group that has a role.",
			groups[:shownGroups], len(groups)-shownGroups)
	default:
		return fmt.Sprintf("The token has the groups %q. Ask an administrator for a group that has a role.", groups)
	}
}
