package server

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"keyward/internal/api/wire"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/server/emulator"
)

// ErrStackKey is the cause of a request's failure if only the emulator has its key.
var ErrStackKey = errors.New("the emulator's key cannot be created in keyward")

// stackKeys creates the keys that a CloudFormation stack has created in the emulator of
// Common.Forward, when a request first names one. Their aliases follow a recreated stack.
type stackKeys struct {
	core     *core
	emulator emulator.KMS

	adopting sync.Mutex
	had      sync.Map // the ARNs of all keys and aliases that have ever existed here
	targets  sync.Map // for each alias ARN that came from the emulator, its latest key ID there
}

// finished implements wire.Config.Finished.
func (s *stackKeys) finished(o wire.Outcome) {
	if o.Err == nil && o.Event != nil {
		for _, resource := range o.Event.Resources {
			s.had.Store(resource.ARN, true)
		}
	}
	if next := s.core.common.Finished; next != nil {
		next(o)
	}
}

func (s *stackKeys) hasHad(scope arn.Scope, name string) bool {
	_, key := s.had.Load(scope.Key(name))
	_, alias := s.had.Load(scope.Alias(name))
	return key || alias
}

// target returns the key that an alias had in the emulator when it was last copied, or "".
func (s *stackKeys) target(scope arn.Scope, alias string) string {
	id, _ := s.targets.Load(scope.Alias(alias))
	text, _ := id.(string)
	return text
}

// hasMoved reports whether the emulator has given a copied alias to another key. It must ask every
// time, because a stack can also be deployed at the emulator's own address.
func (s *stackKeys) hasMoved(ctx context.Context, scope arn.Scope, name, current string) bool {
	copied := s.target(scope, name)
	if copied == "" || current != "" && current != copied { // a test has taken over the alias
		return false
	}

	aliases, err := s.emulator.Aliases(ctx, scope.Region)
	return err == nil && aliases[name] != "" && aliases[name] != copied
}

// adopt implements access.Service.Adopt.
func (s *stackKeys) adopt(ctx context.Context, scope arn.Scope, name, current string) error {
	if (current != "" || s.hasHad(scope, name)) && !s.hasMoved(ctx, scope, name, current) {
		return nil
	}

	key, err := s.emulator.Find(ctx, scope.Region, name)
	if err != nil { // the key is simply not found, as without an emulator
		s.core.common.Log.Debug("asking the emulator for a key failed", "key", name, "error", err)
	}
	if err != nil || key == nil {
		return nil
	}

	if home := s.core.data.Home.Account; key.Scope.Account != home {
		return unusable("KMSInvalidStateException", name, fmt.Sprintf(
			"it is in account %s, and keyward uses %s. Add --account %[1]s to keyward dev.", key.Scope.Account, home))
	}
	if key.Scope != scope {
		return nil
	}
	return s.create(ctx, name, key)
}

func (s *stackKeys) create(ctx context.Context, name string, key *emulator.Key) error {
	s.adopting.Lock()
	defer s.adopting.Unlock()

	ctx = context.WithoutCancel(ctx) // a key must not remain without the aliases that a policy may deny
	catalog := s.core.keys.Catalog

	if !s.hasHad(key.Scope, key.ID) {
		err := catalog.AdoptKey(ctx, key.Key)
		if rejected, ok := fault.As(err); ok {
			return unusable(rejected.Code, name, "keyward cannot copy it: "+explainRejection(rejected))
		}
		if err != nil {
			return err
		}
		s.had.Store(key.Scope.Key(key.ID), true)
	}

	for _, alias := range key.Aliases {
		previous := s.target(key.Scope, alias)
		if previous == key.ID || previous == "" && s.hasHad(key.Scope, alias) {
			continue // it is up to date, or keyward's own
		}

		err := catalog.AdoptAlias(ctx, alias, key.Ref(), previous)
		if _, keyIsGone := fault.As(err); err != nil && !keyIsGone && !errors.Is(err, fault.ErrExists) {
			return err
		}
		s.had.Store(key.Scope.Alias(alias), true)
		s.targets.Store(key.Scope.Alias(alias), key.ID)
	}
	return nil
}

// explainRejection prefers the cause, because AWS's messages about policies name no statement.
func explainRejection(f *fault.Error) string {
	if f.Cause != nil {
		return f.Cause.Error()
	}
	return f.Message
}

func unusable(code, name, why string) error {
	return fault.New(code, "The emulator has %s, but %s", name, why).Because(ErrStackKey)
}
