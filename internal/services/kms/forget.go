package kms

import (
	"log/slog"

	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
)

// Forget removes a record from the caches after another process has replaced it. It returns false if it cannot read the reference, or
// the kind does not belong to this service.
func (s *Service) Forget(kind, ref string) bool {
	if kind == life.DueKind {
		s.Life.Wake()
		return true
	}
	k, ok := s.records.Forget(kind, ref)
	if k != nil {
		s.standard.ForgetKey(k) // the change may have deleted material
	}
	return ok
}

// ForgetRepaired removes a key's record from the caches. All cached material stays, because it may be the last copy of a damaged one.
func (s *Service) ForgetRepaired(k keys.KeyRef) {
	s.records.Forget(keys.KeyKind, k.Scope.Account+"/"+k.Scope.Region+"/"+k.ID)
	s.Life.Wake()
}

// ForgetAll empties the caches after other processes may have replaced any record.
func (s *Service) ForgetAll() {
	s.records.ForgetAll()
	s.standard.ForgetAll()
	s.Life.Wake()
}

// Reload is ForgetAll, except that records stay in use until the Preloader has read them again. It implements follow.Reloader.
func (s *Service) Reload() {
	s.records.Reload()
	s.standard.ForgetAll()
	s.Life.Wake()
}

// Preload returns the Preloader of keys, aliases and grants, which may take budget bytes. It must be called before s is used.
func (s *Service) Preload(budget int64, log *slog.Logger) *keys.Preloader {
	return s.records.Preload(budget, log)
}
