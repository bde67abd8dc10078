package endpointcert

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/acme"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
)

// generationSetting counts the calls of Retire. It is not part of the acmeState, which an order in progress would overwrite.
const generationSetting = "endpoint generation"

// RetireTx is the transaction of Retire.
type RetireTx interface {
	Settings
	RemoveSetting(ctx context.Context, name string) error
}

// Retire gives up the endpoint's stored keys. The next OpenAuthority creates a new authority, and ACME.Run replaces its account and certificate.
func Retire(ctx context.Context, tx RetireTx) error {
	generation, err := readGeneration(ctx, tx)
	if err != nil {
		return err
	}
	if err := tx.RemoveSetting(ctx, sealedsetting.EndpointAuthority); err != nil {
		return err
	}
	return tx.PutSetting(ctx, generationSetting, strconv.AppendInt(nil, int64(generation+1), 10))
}

func readGeneration(ctx context.Context, settings Settings) (int, error) {
	text, err := settings.Setting(ctx, generationSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(text))
}

// retiredKey is an account that must be deactivated, or a certificate that must be revoked.
type retiredKey struct {
	Directory string     `json:"directory"`
	Account   privateKey `json:"account,omitzero"`
	Pair      keyPair    `json:"pair,omitzero"`
}

// retire begins the wanted generation. Certificates are served until new ones arrive.
func (s *acmeState) retire() {
	for directory, account := range s.Accounts {
		s.Retired = append(s.Retired, retiredKey{Directory: directory, Account: account})
	}
	for id, c := range s.Certificates {
		directory, _, _ := strings.Cut(id, " ")
		s.Retired = append(s.Retired, retiredKey{Directory: directory, Pair: c.Pair})
		s.Certificates[id] = issued{Pair: c.Pair}
	}
	clear(s.Accounts)
	clear(s.Backoffs)
	s.Generation, s.Refusals = s.wanted, nil
}

// replaced reports whether this process's certificate is of the wanted generation.
func (a *ACME) replaced(s *acmeState) bool {
	return s.Generation >= s.wanted && !s.Certificates[a.config.certificateID].Renew.IsZero()
}

// nextRetired returns the index of a retired key that this process can end now, or -1. An account ends at once, because the CA may issue
// certificates to it without a new check. A certificate must have its successor first.
func (a *ACME) nextRetired(s *acmeState) int {
	return slices.IndexFunc(s.Retired, func(k retiredKey) bool {
		mayEnd := k.Account.PrivateKey != nil || a.replaced(s)
		return k.Directory == a.config.directory && mayEnd
	})
}

// endRetired ends retired keys at the CA. The caller must be the only writer of the state.
func (a *ACME) endRetired(ctx context.Context, ca *caClient, log *slog.Logger) error {
	s, err := loadACME(ctx, a.settings, a.sealer)
	if err != nil {
		return err
	}
	if s.Generation < s.wanted {
		s.retire()
		if err := s.save(ctx, a.settings, a.sealer); err != nil {
			return err
		}
	}
	for i := a.nextRetired(s); i >= 0; i = a.nextRetired(s) {
		switch err := ca.end(ctx, s.Retired[i], log); {
		case err == nil:
			log.Info("ended a replaced key at the ACME CA", "account", s.Retired[i].Account.PrivateKey != nil)
		case isFinal(err):
			log.Error("the ACME CA refuses to end a replaced key: end it there", "error", err)
			s.Refusals = append(s.Refusals, fmt.Sprintf("%.*s", maxProblem, err))
		default:
			return err
		}
		s.Retired = slices.Delete(s.Retired, i, i+1)
		if err := s.save(ctx, a.settings, a.sealer); err != nil {
			return err
		}
	}
	return nil
}

// isFinal reports whether the CA would refuse a request again.
func isFinal(err error) bool {
	refusal, ok := errors.AsType[*acme.Error](err)
	if errors.Is(err, acme.ErrNoAccount) {
		return true
	}
	if !ok || refusal.StatusCode == http.StatusTooManyRequests {
		return false
	}
	return refusal.StatusCode < http.StatusInternalServerError || refusal.StatusCode == http.StatusNotImplemented
}

// end deactivates an account (RFC 8555, section 7.3.6) or revokes a certificate (section 7.6).
func (c *caClient) end(ctx context.Context, k retiredKey, log *slog.Logger) error {
	// A client remembers the URL of its account, so each key needs a new one.
	client := &acme.Client{DirectoryURL: c.acme.DirectoryURL, UserAgent: c.acme.UserAgent, RetryBackoff: retryPause, HTTPClient: c.acme.HTTPClient}
	if k.Account.PrivateKey == nil {
		leaf := k.Pair.Leaf
		if time.Now().After(leaf.NotAfter) {
			return nil
		}
		key := k.Pair.PrivateKey.(crypto.Signer)
		err := client.RevokeCert(ctx, key, leaf.Raw, acme.CRLReasonKeyCompromise)
		if isFinal(err) { // Vault accepts only unspecified
			log.Warn("the ACME CA refused the revocation with the reason keyCompromise: retrying without a reason", "error", err)
			err = client.RevokeCert(ctx, key, leaf.Raw, acme.CRLReasonUnspecified)
		}
		if err != nil {
			return fmt.Errorf("revoking the old certificate with the serial number %x, which is valid until %s: %w",
				leaf.SerialNumber, leaf.NotAfter.Format(time.RFC3339), err)
		}
		return nil
	}
	client.Key = k.Account.PrivateKey
	account, err := client.GetReg(ctx, "") // DeactivateReg would report each failure of this request as ErrNoAccount
	if errors.Is(markRejection(err), errAccountRejected) {
		return nil // an earlier attempt has deactivated it
	}
	if err == nil {
		client.KID = acme.KeyID(account.URI)
		err = client.DeactivateReg(ctx)
	}
	if err != nil {
		return fmt.Errorf("deactivating the old account: %w", err)
	}
	return nil
}

// attempt is the result of a round of ACME.Run.
type attempt struct {
	began time.Time
	err   error
}

// AwaitReplacement waits until Run has done what Retire asked for. It returns what has to be ended at a CA by other means. If an attempt of
// Run fails, it returns that error.
func (a *ACME) AwaitReplacement(ctx context.Context) (left []string, err error) {
	called := time.Now()
	for {
		if err := a.refresh(ctx); err != nil {
			return nil, err
		}
		if s := a.state.Load(); a.replaced(s) && a.nextRetired(s) < 0 {
			return append(slices.Clone(s.Refusals), s.otherCAs()...), nil
		}
		if last := a.attempt.Load(); last != nil && last.err != nil && last.began.After(called) {
			return nil, last.err
		}
		if !delay.Sleep(ctx, readPause) {
			return nil, ctx.Err()
		}
	}
}

// otherCAs describes the retired keys that are left.
func (s *acmeState) otherCAs() []string {
	all := map[string]bool{}
	for _, k := range s.Retired {
		all["only a process with --acme-directory "+k.Directory+" can revoke the old keys at that CA"] = true
	}
	return slices.Sorted(maps.Keys(all))
}
