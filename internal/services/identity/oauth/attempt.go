package oauth

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"time"

	"keyward/internal/services/identity/oidc"
)

// attempt is a sign-in for which no provider has vouched yet. Anyone can begin one, so no node stores it. It travels through the provider as the
// parameter state, encrypted for one browser and one provider.
type attempt struct {
	request
	Nonce    string `json:"n"`
	Verifier string `json:"v"`
	Expires  int64  `json:"e"` // in seconds since 1970
}

// with returns the values for the provider's side.
func (a attempt) with(state string) oidc.Attempt {
	return oidc.Attempt{State: state, Nonce: a.Nonce, Verifier: a.Verifier, Login: a.Login}
}

// attemptCipher returns the cipher for a browser's attempts. A rotation of the root key does not change its key, and a thief of the root key lacks
// the cookie. rootkey.Key.Open does not fit here: it reloads the root key for data that names an unknown secret, and strangers choose this data.
func (s *service) attemptCipher(b browser) (cipher.AEAD, error) {
	key := s.root.Derive("sign-in/attempt/" + string(b))
	defer key.Wipe()
	block, err := aes.NewCipher(key.Expose())
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// sealAttempt returns the state for a provider's redirect URI.
func (s *service) sealAttempt(a attempt, b browser, redirectURI string) (string, error) {
	aead, err := s.attemptCipher(b)
	if err != nil {
		return "", err
	}
	plain, err := json.Marshal(a)
	return base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, plain, []byte(redirectURI))), err
}

var errForeignAttempt = invalid("This sign-in has expired, or was not started in this browser with this identity " +
	"provider. Allow cookies for this site, and sign in again.")

// openAttempt reverses sealAttempt. The caller checks the time.
func (s *service) openAttempt(state string, b browser, redirectURI string) (a attempt, _ error) {
	sealed, err := base64.RawURLEncoding.DecodeString(state)
	if err != nil || b == "" {
		return a, errForeignAttempt
	}
	aead, err := s.attemptCipher(b)
	if err != nil {
		return a, err
	}
	plain, err := aead.Open(nil, nil, sealed, []byte(redirectURI))
	if err != nil {
		return a, errForeignAttempt
	}
	return a, json.Unmarshal(plain, &a)
}

// browser is the random secret in a browser's cookie. All its sign-ins share it, so that they can overlap.
type browser string

func newBrowser() browser { return browser(rand.Text()) }

// randomText matches the results of rand.Text.
var randomText = regexp.MustCompile(`^[A-Z2-7]{26,64}$`)

// cookie returns the cookie for the installation's address. The prefix __Host- keeps other hosts of the domain from setting it. The browser must
// send it when it comes back from the provider, so it cannot be strict.
func (b browser) cookie(address string) *http.Cookie {
	c := &http.Cookie{
		Name: "keyward-sign-in", Value: string(b), Path: "/v1/", HttpOnly: true, SameSite: http.SameSiteLaxMode,
		MaxAge: int((attemptLifetime + questionLifetime) / time.Second),
	}
	if strings.HasPrefix(address, "https:") {
		c.Name, c.Path, c.Secure = "__Host-"+c.Name, "/", true
	}
	return c
}

// browserOf returns "" if a request lacks the cookie.
func browserOf(h http.Header, address string) browser {
	c, err := (&http.Request{Header: h}).Cookie(browser("").cookie(address).Name)
	if err != nil || !randomText.MatchString(c.Value) {
		return ""
	}
	return browser(c.Value)
}
