package oauth

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/sts"
)

// maxSignIns limits the stored sign-ins of a person. A further one replaces the one that expires first, which is usually an unfinished one.
const maxSignIns = 20

// signIn is a stored sign-in.
type signIn struct {
	identity.SignIn
	state
}

// state is the sealed part of a sign-in.
type state struct {
	Request request `json:"request"`
	// The provider, with the time at which it was added, and the installation's address there. A change of either ends the sign-in.
	Provider string    `json:"provider"`
	Added    time.Time `json:"added"`
	Address  string    `json:"address"`

	Who           oidc.Identity `json:"who"`
	ProviderToken []byte        `json:"providerToken,omitempty"` // Who.RefreshToken, while it is stored
	Ends          time.Time     `json:"ends"`                    // of the last session

	// A sign-in has three secrets, one after the other. Each begins with its ID.
	Ticket       digest `json:"ticket"`                 // in the question's form; valid only with the browser's cookie
	Code         digest `json:"code,omitempty"`         // from the answer until its first use; see boundCode
	RefreshToken digest `json:"refreshToken,omitempty"` // afterwards; valid only with a proof of Key
	Key          string `json:"key,omitempty"`          // the thumbprint of the program's DPoP key

	// See renewal.go.
	Asked time.Time `json:"asked,omitzero"`
	Lease time.Time `json:"lease,omitzero"`
}

// digest is the hash of a secret. The empty one matches nothing.
type digest []byte

func digestOf(secret string) digest {
	hash := sha256.Sum256([]byte(secret))
	return hash[:]
}

func (d digest) matches(secret string) bool {
	return subtle.ConstantTimeCompare(d, digestOf(secret)) == 1
}

// errEnded stands for a sign-in that has expired, was ended, or never existed. Clients cannot tell these apart.
var errEnded = invalid("This sign-in has expired or was revoked. Sign in again.")

func purpose(id string) string { return "identity/sign-in/" + id }

// find returns the sign-in that a ticket, code or refresh token names. The caller checks the secret.
func (s *service) find(ctx context.Context, secret string) (*signIn, error) {
	id, _, _ := strings.Cut(secret, ".")
	if !randomText.MatchString(id) {
		return nil, errEnded
	}
	return s.load(ctx, s.identity, id)
}

func (s *service) load(ctx context.Context, from identity.Reader, id string) (*signIn, error) {
	row, err := from.SignIn(ctx, id)
	if errors.Is(err, fault.ErrNotFound) || err == nil && !s.identity.Now().Before(row.Expires) {
		return nil, errEnded
	}
	if err != nil {
		return nil, err
	}
	plain, err := s.root.Open(purpose(id), row.Sealed)
	if errors.Is(err, rootkey.ErrNotSealedHere) {
		return nil, errEnded
	}
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	in := &signIn{SignIn: *row}
	err = json.Unmarshal(plain, &in.state)
	in.Who.RefreshToken, in.ProviderToken = secret.New(in.ProviderToken), nil
	return in, err
}

func (s *service) put(tx identity.Tx, in *signIn) error {
	stored := in.state
	stored.ProviderToken = in.Who.RefreshToken.Expose()
	plain, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	defer clear(plain)
	if in.Sealed, err = s.root.Seal(purpose(in.ID), plain); err != nil {
		return err
	}
	return tx.PutSignIn(&in.SignIn)
}

// insert stores a new sign-in, unless the person has just been revoked.
func (s *service) insert(ctx context.Context, event *audit.Event, in *signIn, p *sts.Person) error {
	return s.identity.ChangeSignIns(ctx, event, func(tx identity.Tx) error {
		if err := p.CheckRevocations(ctx, tx); err != nil {
			return err
		}
		others, err := tx.SignIns(&in.Holder)
		if err != nil {
			return err
		}
		for ; len(others) >= maxSignIns; others = others[1:] {
			if err := tx.DeleteSignIns(others[0].ID); err != nil {
				return err
			}
		}
		return s.put(tx, in)
	})
}

// update changes the present state of a sign-in, and returns the result. change may run more than once. event may be nil.
func (s *service) update(ctx context.Context, event *audit.Event, id string, change func(*signIn) error) (in *signIn, err error) {
	err = s.identity.ChangeSignIns(ctx, event, func(tx identity.Tx) (err error) {
		if in, err = s.load(ctx, tx, id); err != nil {
			return err
		}
		if err := change(in); err != nil {
			return err
		}
		return s.put(tx, in)
	})
	return in, err
}

// end deletes a sign-in, its sessions, and those that they have opened. Its owner can do so even after a refusal.
func (s *service) end(ctx context.Context, c *operation.Call, in *signIn) error {
	if _, err := s.identify(ctx, c, in); err != nil {
		if _, refused := fault.As(err); !refused {
			return err
		}
	}
	event := c.Event
	if c.Caller.Account == "" { // the provider was removed
		event = nil
	}
	return s.identity.Change(ctx, event, func(tx identity.Tx) error {
		all, err := tx.LockSessions()
		if err != nil {
			return err
		}
		var sessions []string
		for _, t := range all {
			if t.Origin().SignIn == in.ID {
				sessions = append(sessions, t.AccessKeyID)
			}
		}
		if err := tx.DeleteSignIns(in.ID); err != nil {
			return err
		}
		return tx.DeleteSessions(sessions)
	})
}

// identify makes the person of a sign-in the caller. The client must have proved that the sign-in is its own.
func (s *service) identify(ctx context.Context, c *operation.Call, in *signIn) (*sts.Person, error) {
	c.Event.Additional.AddOnce("signInId", in.ID)
	p, err := s.people.Identify(ctx, c, in.Provider, &in.Who)
	if sts.IsRefusal(err) || err == nil && (p.Provider.URL != in.Address || !p.Provider.Created().Equal(in.Added)) {
		return nil, errEnded
	}
	return p, err
}
