package login

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/signin"
	"github.com/aws/aws-sdk-go-v2/service/signin/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"keyward/internal/base/terminal"
	"keyward/internal/services/identity/oauth"
)

// Caller names the result of a sign-in. Both names come from the server.
type Caller struct{ Person, Role string }

// redeem exchanges a code for credentials, and for a refresh token that works only with a new key of the session.
func (s *Session) redeem(ctx context.Context, a *authorization, code string) (Caller, error) {
	key, err := newProofKey()
	if err != nil {
		return Caller{}, err
	}
	s.ClientID, s.ProofKey = a.clientID, key
	idToken, err := s.createToken(ctx, &types.CreateOAuth2TokenRequestBody{
		GrantType: new("authorization_code"), Code: &code, CodeVerifier: &a.verifier, RedirectUri: &a.redirectURI,
	})
	if err != nil {
		return Caller{}, s.Installation.explain(err)
	}
	s.RoleARN = path.Dir(subject(idToken))
	return Caller{Person: path.Base(subject(idToken)), Role: path.Base(s.RoleARN)}, nil
}

// subject returns the ARN in the installation's ID token, which ends in ROLE/PERSON. The token has no signature, and serves only for messages.
func subject(idToken string) string {
	_, rest, _ := strings.Cut(idToken, ".")
	payload, _, _ := strings.Cut(rest, ".")
	var claims jwt.Claims
	_ = json.NewDecoder(base64.NewDecoder(base64.RawURLEncoding, strings.NewReader(payload))).Decode(&claims) // the subject stays empty
	return claims.Subject
}

// errProvidersToken is returned for a stored session that has no proof key. Its refresh token is
// the identity provider's, and must not be sent to the installation.
var errProvidersToken = fmt.Errorf("%w: it was issued directly by the identity provider", ErrEnded)

// renew gets new credentials.
func (s *Session) renew(ctx context.Context) error {
	if s.ProofKey == "" {
		return errProvidersToken
	}

	_, err := s.createToken(ctx, &types.CreateOAuth2TokenRequestBody{GrantType: new("refresh_token"), RefreshToken: new(string(s.RefreshToken))})
	if refusal, ok := errors.AsType[*types.AccessDeniedException](err); ok {
		return fmt.Errorf("%w: %s", ErrEnded, terminal.Visible(refusal.ErrorMessage()))
	} else if err != nil {
		return s.Installation.explain(err)
	}
	return nil
}

// createToken calls the token endpoint, and keeps its credentials and its refresh token.
func (s *Session) createToken(ctx context.Context, in *types.CreateOAuth2TokenRequestBody) (idToken string, err error) {
	config, err := s.provingConfig()
	if err != nil {
		return "", err
	}
	in.ClientId = &s.ClientID
	asked := time.Now()
	answer, err := signin.NewFromConfig(config).CreateOAuth2Token(ctx, &signin.CreateOAuth2TokenInput{TokenInput: in})
	if err != nil {
		return "", err
	}
	out := answer.TokenOutput
	if out == nil || out.AccessToken == nil {
		return "", errors.New("the response has no credentials")
	}
	key, expiration := out.AccessToken, asked.Add(time.Duration(aws.ToInt32(out.ExpiresIn))*time.Second).UTC().Truncate(time.Second)
	s.use(Credentials{1, aws.ToString(key.AccessKeyId), Token(aws.ToString(key.SecretAccessKey)), Token(aws.ToString(key.SessionToken)), expiration})
	s.RefreshToken = Token(aws.ToString(out.RefreshToken))
	return aws.ToString(out.IdToken), nil
}

// Revoke ends the sign-in and its credentials. AWS has no such operation.
func (s *Session) Revoke(ctx context.Context) error {
	if s.ProofKey == "" {
		return errProvidersToken
	}

	config, configErr := s.provingConfig()
	body, bodyErr := json.Marshal(map[string]Token{"refreshToken": s.RefreshToken})
	request, requestErr := http.NewRequestWithContext(ctx, http.MethodPost, s.Installation.Endpoint+oauth.RevokePath, bytes.NewReader(body))
	if err := errors.Join(configErr, bodyErr, requestErr); err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := config.HTTPClient.Do(request)
	if err != nil {
		return s.Installation.explain(err)
	}
	_ = response.Body.Close() // only the status counts
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s responded with status %d", s.Installation.Endpoint, response.StatusCode)
	}
	return nil
}

// provingConfig returns a configuration whose HTTP client adds a proof of the session's key to each request (DPoP, RFC 9449).
func (s *Session) provingConfig() (aws.Config, error) {
	signer, err := proofSigner(s.ProofKey)
	if err != nil {
		return aws.Config{}, fmt.Errorf("reading the session key: %w", err)
	}
	config, err := s.Installation.config()
	plain := config.HTTPClient
	config.HTTPClient = smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
		proof, err := jwt.Signed(signer).Claims(map[string]any{
			"htm": r.Method, "htu": s.Provider.URL + r.URL.Path, "iat": time.Now().Unix(), "jti": rand.Text(),
		}).Serialize()
		if err != nil {
			return nil, err
		}
		r.Header.Set("DPoP", proof)
		return plain.Do(r)
	})
	return config, err
}

func newProofKey() (Token, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	der, err := x509.MarshalECPrivateKey(key)
	return Token(base64.StdEncoding.EncodeToString(der)), err
}

func proofSigner(text Token) (jose.Signer, error) {
	der, err := base64.StdEncoding.DecodeString(string(text))
	if err != nil {
		return nil, err
	}
	key, err := x509.ParseECPrivateKey(der)
	if err != nil {
		return nil, err
	}
	return jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, (&jose.SignerOptions{EmbedJWK: true}).WithType("dpop+jwt"))
}
