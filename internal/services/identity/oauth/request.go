package oauth

import (
	"crypto/sha256"
	"encoding/base64"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"keyward/internal/api/operation"
)

// request is a program's authorization request (RFC 6749, section 4.1.1, and RFC 7636, section 4.3). Its JSON names are short, because it
// travels in the URLs of the provider.
type request struct {
	Client      string `json:"c"`
	RedirectURI string `json:"r"`
	State       string `json:"s"`
	Challenge   string `json:"h"`
	// The other fields are optional.
	Provider string `json:"p,omitempty"` // the ID of the only provider to offer
	Role     string `json:"o,omitempty"` // the name or ARN of the only role to offer
	Login    bool   `json:"l,omitempty"` // prompt=login
	Hour     bool   `json:"d,omitempty"` // HourScope
}

// maxParameter limits each parameter of a request, in bytes.
const maxParameter = 256

var (
	challengeForm = regexp.MustCompile(`^[\w-]{43}$`)
	printable     = regexp.MustCompile(`^[ -~]*$`)
	// loopbackURI matches the redirect URIs of programs on the browser's machine (RFC 8252, section 7.3).
	loopbackURI = regexp.MustCompile(`^http://(127\.0\.0\.1|\[::1\]|localhost):\d{1,5}(/[\w./~-]*)?$`)
)

// parseRequest checks everything that does not depend on the installation's address.
func parseRequest(query url.Values) (request, error) {
	for name, values := range query {
		if len(values) > 1 || len(values[0]) > maxParameter || !printable.MatchString(values[0]) {
			return request{}, invalid("The parameter %.40q must occur once, with at most %d characters of ASCII.", name, maxParameter)
		}
	}
	r := request{
		Client: query.Get("client_id"), RedirectURI: query.Get("redirect_uri"), State: query.Get("state"), Challenge: query.Get("code_challenge"),
		Provider: query.Get("provider"), Role: query.Get("role"), Login: query.Get("prompt") == "login",
		Hour: slices.Contains(strings.Fields(query.Get("scope")), HourScope),
	}
	switch method := query.Get("code_challenge_method"); {
	case !slices.Contains([]string{SameDevice, CrossDevice, Console}, r.Client):
		return r, invalid("The client_id is unknown. Begin the sign-in with aws login, with keyward login, or in the console.")
	case query.Get("response_type") != "code":
		return r, invalid("The response_type must be code.")
	case r.State == "":
		return r, invalid("The request has no state. Check that you have copied the whole address.")
	case method != "S256" && method != "SHA-256", !challengeForm.MatchString(r.Challenge): // the AWS CLI writes SHA-256
		return r, invalid("The request needs a code_challenge with the method S256. Check that you have copied the whole address.")
	}
	return r, nil
}

// checkRedirect returns an error unless a code may go to the redirect URI. address is the installation's.
func (r request) checkRedirect(address string) error {
	switch {
	case r.Client == SameDevice && loopbackURI.MatchString(r.RedirectURI),
		r.Client == CrossDevice && r.RedirectURI == address+ConfirmationPath,
		r.Client == Console && r.RedirectURI == address+ConsolePath:
		return nil
	case r.Client == SameDevice:
		return invalid("The redirect_uri must be on this machine, such as http://127.0.0.1:8400/oauth/callback.")
	default:
		return invalid("This sign-in was started at a different address. Sign in again at this installation's address, %s.", address)
	}
}

// link returns the URL that sends the request to a path of the installation.
func (r request) link(address, path string) string {
	query := url.Values{
		"response_type": {"code"}, "client_id": {r.Client}, "redirect_uri": {r.RedirectURI}, "state": {r.State},
		"code_challenge": {r.Challenge}, "code_challenge_method": {"S256"},
	}
	if r.Provider != "" {
		query.Set("provider", r.Provider)
	}
	if r.Role != "" {
		query.Set("role", r.Role)
	}
	if r.Login {
		query.Set("prompt", "login")
	}
	if r.Hour {
		query.Set("scope", HourScope)
	}
	return address + path + "?" + query.Encode()
}

// isVerifier reports whether the request's challenge was made from a verifier.
func (r request) isVerifier(verifier string) bool {
	hash := sha256.Sum256([]byte(verifier))
	return base64.RawURLEncoding.EncodeToString(hash[:]) == r.Challenge
}

// boundCode returns the secret that redeems a code. The console's includes the browser's cookie. Nobody is asked before that code is issued, and
// the author of a link knows the verifier. They could get the code from a proxy's log, or ask for the address of a page that fails to load.
func (r request) boundCode(code string, b browser) string {
	if r.Client == Console {
		return code + " " + string(b)
	}
	return code
}

// addToEvent adds the request to the call's event, with AWS's names.
func (r request) addToEvent(c *operation.Call) {
	c.Event.Request.Add("client_id", r.Client)
	c.Event.Request.Add("redirect_uri", r.RedirectURI)
}
