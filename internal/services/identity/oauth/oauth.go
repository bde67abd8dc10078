// Package oauth signs people in through the installation. Towards their programs it is an OAuth 2.0 authorization server with the protocol
// of AWS Sign-In, which `aws login` and the SDKs speak. Towards identity providers it is the only client, so their tokens never leave it.
//
// A sign-in has these steps, each on any node:
//
//	GET  /v1/authorize              checks the program's request, and offers the providers (browser.go)
//	GET  /v1/authorize/NAME         sets the browser's cookie, and redirects to a provider; nothing is stored yet (attempt.go)
//	GET  /v1/callback/NAME          redeems the provider's code, stores the sign-in (stored.go), and asks the person
//	POST /v1/sessions/confirmation  gives the program a code
//	POST /v1/token                  exchanges the code, and later a refresh token, for a session (token.go, renewal.go, dpop.go)
//	POST /v1/revoke                 ends the sign-in
//
// lifetime.go says how long a sign-in and its sessions last.
package oauth

import (
	"net/http"

	"keyward/internal/api/operation"
	"keyward/internal/base/quota"
	"keyward/internal/base/rootkey"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/signin"
	"keyward/internal/services/identity/sts"
)

// Paths below the installation's address.
const (
	AuthorizePath = "/v1/authorize"
	TokenPath     = "/v1/token"
	RevokePath    = "/v1/revoke" // keyward's own
	// ConfirmationPath receives the answer to the question. It is also the redirect URI of CrossDevice.
	ConfirmationPath = "/v1/sessions/confirmation"
	// ConsolePath is the redirect URI of Console.
	ConsolePath = "/console/"
)

// Client IDs. The first two are those of the AWS CLI.
const (
	SameDevice  = "arn:aws:signin:::devtools/same-device"
	CrossDevice = "arn:aws:signin:::devtools/cross-device"
	Console     = "arn:aws:signin:::console/keyward"
)

// service has the operations.
type service struct {
	identity *identity.Service
	people   *sts.SignIn
	root     rootkey.Key
	renewals *quota.Buckets[string] // by sign-in
}

// renewalsOfSignIn limits the sessions and events that a refresh token can store. It is generous, because many programs may share one.
var renewalsOfSignIn = quota.Rate{PerSecond: 1, Burst: 100}

const maxBuckets = 4096

// Names of the operations that programs call. All others answer with pages.
const (
	createToken = "CreateOAuth2Token"
	revokeToken = "RevokeOAuth2Token"
)

// API lists the operations. Only those that know the person have events. AuthorizeOAuth2Access and CreateOAuth2Token have the names of AWS's events.
func API(i *identity.Service, people *sts.SignIn, root rootkey.Key) operation.Service {
	s := &service{i, people, root, quota.NewBuckets[string](maxBuckets)}
	revoke := operation.Web(revokeToken, http.MethodPost, RevokePath, s.revoke)
	revoke.ReadOnly = false
	return operation.Service{
		SigningName: "signin",
		EventSource: "signin.amazonaws.com",
		Refuse:      refuse,
		Rows: []operation.Row{
			operation.Web("ChooseProvider", http.MethodGet, AuthorizePath, s.chooseProvider),
			operation.Web("RedirectToProvider", http.MethodGet, AuthorizePath+"/{name}", s.redirectToProvider),
			operation.Web("UserAuthentication", http.MethodGet, signin.CallbackPath+"{name}", s.callback),
			operation.Web("AuthorizeOAuth2Access", http.MethodPost, ConfirmationPath, s.confirm),
			operation.Web(createToken, http.MethodPost, TokenPath, s.createToken),
			revoke,
		},
	}
}
