// Package signin has the rules by which people sign in through an OpenID Connect provider: the provider's settings, the name of a
// person's session, and the statements of trust policies that give roles to groups. Package sts enforces them.
// oauth/lifetime.go says how long a sign-in lasts.
//
// Most settings are tags of the provider in IAM. They allow nothing: only a role's trust policy decides who may assume it. The settings that
// decide where codes and secrets go are in the provider's identity.Registration, which no tag overrides.
package signin

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"keyward/internal/services/identity"
)

// Keys of a provider's tags. TagClient makes it a provider for sign-in, as a registration does.
const (
	TagPrefix      = "keyward:sign-in/"
	TagClient      = TagPrefix + "client-id"
	TagName        = TagPrefix + "name"
	TagScopes      = TagPrefix + "scopes"
	TagNameClaim   = TagPrefix + "name-claim"
	TagGroupsClaim = TagPrefix + "groups-claim"
	TagUnverified  = TagPrefix + "unverified-email"
	TagUserinfo    = TagPrefix + "userinfo"
)

// Values of Settings.Unverified.
const (
	IgnoreUnverified = "ignore" // the person is named after the subject; the default, because releases up to 0.4.0 did so
	RefuseUnverified = "refuse"
	AllowUnverified  = "allow" // the address names the person
)

// Values of Settings.Userinfo.
const (
	ReadUserinfo = "read" // the default
	SkipUserinfo = "skip" // AD FS refuses the access token there if the client has a resource of its own
)

// maxTagValue is in characters. As a repetition in tagCharacters, it would allocate 10 MB at the start of every process.
const maxTagValue = 256

var tagCharacters = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]*$`)

// IsTagValue reports whether a tag can hold a setting.
func IsTagValue(value string) bool {
	return utf8.RuneCountInString(value) <= maxTagValue && tagCharacters.MatchString(value)
}

// Settings are the settings of a provider for sign-in.
type Settings struct {
	// URL is the installation's address, through which people sign in. Stored providers may lack it.
	// Only AssumeRoleWithWebIdentity then works with them, for callers that have the provider's tokens.
	URL         string
	Client      string   // keyward's client ID at the provider
	Name        string   // as in "Sign in with Okta"
	Scopes      []string // that clients request
	NameClaim   string   // names the person
	GroupsClaim string   // lists the person's groups
	Unverified  string   // what happens if NameClaim is "email" and the provider has not verified the address
	Userinfo    string   // whether the installation reads the provider's userinfo endpoint
}

// SettingsOf returns the settings in a provider's tags, with defaults for missing ones. It reports whether people can sign in with the
// provider, which must accept the client's tokens.
func SettingsOf(p *identity.Provider) (s Settings, ok bool) {
	tags := map[string]string{}
	for _, t := range p.Tags {
		tags[t.Key] = t.Value
	}
	host, _, _ := strings.Cut(p.URL, "/")
	s = Settings{
		Client: tags[TagClient], Name: cmp.Or(tags[TagName], host), Scopes: strings.Fields(cmp.Or(tags[TagScopes], "openid email profile")),
		NameClaim: cmp.Or(tags[TagNameClaim], "email"), GroupsClaim: cmp.Or(tags[TagGroupsClaim], "groups"),
		Unverified: cmp.Or(tags[TagUnverified], IgnoreUnverified), Userinfo: cmp.Or(tags[TagUserinfo], ReadUserinfo),
	}
	if r := p.Registration; r != nil {
		s.URL, s.Client = r.URL, r.Client
	}
	if !slices.Contains(s.Scopes, "openid") {
		s.Scopes = slices.Insert(s.Scopes, 0, "openid")
	}
	return s, s.Client != "" && slices.Contains(p.Clients, s.Client)
}

// Tags returns the tags that store s. With a URL they lack TagClient, so that tags alone never describe a provider whose tokens callers present.
func (s Settings) Tags() []identity.Tag {
	tags := []identity.Tag{
		{Key: TagName, Value: s.Name}, {Key: TagScopes, Value: strings.Join(s.Scopes, " ")},
		{Key: TagNameClaim, Value: s.NameClaim}, {Key: TagGroupsClaim, Value: s.GroupsClaim}, {Key: TagUnverified, Value: s.Unverified},
		{Key: TagUserinfo, Value: s.Userinfo},
	}
	if s.URL == "" {
		tags = slices.Insert(tags, 0, identity.Tag{Key: TagClient, Value: s.Client})
	}
	return tags
}
