// Package drill breaks the key store of a rehearsal installation (keyward up --dev), so that operators can practise, and repairs it.
//
// A Situation causes a failure in the way in which it happens in practice: with calls to the AWS APIs, commands in the operator's
// shell, or signals to processes. A Site is the installation. Repair needs no record of the cause. It restores the network from before the
// drill and does what the doctor says, so it also copes with half a cause and half an operator's repair.
package drill

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// Situation is a failure of a key store.
type Situation struct {
	Name  string
	Page  string   // the section of the manual with the repair
	Pager string   // the symptom, as monitoring reports it
	Hints []string // facts about the cause, the least revealing first
	// Code is the ConnectionErrorCode with which the store fails to connect again. It is empty if the situation does not involve a
	// new connection.
	Code types.ConnectionErrorCodeType
	// Keyless is set if the situation can only be caused in a key store without keys.
	Keyless bool

	effect effect
	part   part
	alone  bool // cannot be combined with any other situation
	// chosenOnly excludes the situation from surprises, because it does not suit every installation or machine.
	chosenOnly bool
	// changesACL is set if cause changes a network ACL, which other key stores may share.
	changesACL bool

	// prepare runs before cause, while the key store is connected.
	prepare func(context.Context, *Site) error
	cause   func(context.Context, *Site) error
	// remains describes a problem that is left although the key store works, or returns "".
	remains func(context.Context, *Site) (string, error)
	// undo removes what cause has left behind after the repair, and may be nil. It must cope with half a cause.
	undo func(context.Context, *Site) error
}

// effect is what a situation does to the key store.
type effect int

const (
	warns  effect = iota // the store works, but something needs attention
	cuts                 // the store stays CONNECTED, but its keys fail
	closes               // the store is DISCONNECTED or FAILED
)

// part is the part of the installation that a situation breaks.
type part int

const (
	connection part = iota
	network
	addresses
	hsms
	noHSMs // as hsms; without an HSM, users and keys can be neither seen nor changed
	users
	keys
	backups
)

// CombinesWith reports whether both situations can exist at once, each with facts of its own that an operator can see.
func (s *Situation) CombinesWith(o *Situation) bool {
	switch {
	case s.alone || o.alone || s.part == o.part || s.bothAt(o, hsms, noHSMs):
		return false
	case s.bothAt(o, noHSMs, users) || s.bothAt(o, noHSMs, keys):
		return false
	default:
		return s.effect == warns || o.effect == warns || s.effect == closes && o.effect == closes
	}
}

// bothAt reports whether the situations break these two parts, in any order.
func (s *Situation) bothAt(o *Situation, a, b part) bool {
	return s.part == a && o.part == b || s.part == b && o.part == a
}

// Find returns the situation with a name, or the first one that causes a ConnectionErrorCode.
func Find(name string) (*Situation, error) {
	all := slices.Concat(Situations, External)
	at := slices.IndexFunc(all, func(s *Situation) bool {
		return s.Name == name || s.Code != "" && strings.EqualFold(string(s.Code), name)
	})
	if at < 0 {
		return nil, fmt.Errorf("unknown scenario %q", name)
	}
	return all[at], nil
}
