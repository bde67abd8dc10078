package oauthtest

import "maps"

// Token returns an ID token with further claims, such as a workload presents to STS.
func (p *Provider) Token(claims map[string]any) string {
	all := map[string]any{"iss": p.Issuer, "aud": ClientID, "iat": p.now().Unix(), "exp": p.now().Unix() + 3600}
	maps.Copy(all, claims)
	return sign(p.key, nil, all)
}
