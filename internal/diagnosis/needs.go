package diagnosis

import (
	"slices"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

// needs is what the repair of findings has to achieve. Needs of several findings are added before the steps are planned.
type needs struct {
	broken    bool           // keys cannot be used until it is repaired
	reconnect bool           // disconnect the store and connect it
	password  bool           // set a new password of kmsuser, in the cluster and in KMS
	user      bool           // create kmsuser on the HSMs that lack it, and give KMS its password
	mfa       bool           // end the multi-factor authentication of kmsuser
	unlock    bool           // replace the HSMs on which kmsuser is locked
	logout    bool           // end other sessions of kmsuser
	hsm       bool           // an active HSM
	secondHsm bool           // an active HSM in another zone
	replace   []hsmtypes.Hsm // HSMs that may have to be replaced
	machines  []Step         // that bring back the machines of HSMs
	rules     []missingGroupRule
	entries   []missingEntry
	full      []string // subnets that need free addresses
	restore   *restoration
	undelete  string   // a backup that is being deleted
	orphans   []string // labels of key material to delete
	steps     []Step   // that need no planning
	advice    []string // what only people can do
	acts      []act    // that the repair undoes
}

// restoration moves the store to a new cluster that is made from a backup.
type restoration struct {
	current bool // the old cluster works, so that it can make a backup with its newest keys
	lost    bool // the backup must have the material of the KMS keys that are Unavailable
}

func (n *needs) add(more needs) {
	n.broken = n.broken || more.broken
	n.reconnect = n.reconnect || more.reconnect
	n.password = n.password || more.password
	n.user = n.user || more.user
	n.mfa = n.mfa || more.mfa
	n.unlock = n.unlock || more.unlock
	n.logout = n.logout || more.logout
	n.hsm = n.hsm || more.hsm
	n.secondHsm = n.secondHsm || more.secondHsm
	n.replace = append(n.replace, more.replace...)
	n.machines = append(n.machines, more.machines...)
	n.rules = union(n.rules, more.rules)
	n.entries = union(n.entries, more.entries)
	n.full = union(n.full, more.full)
	n.orphans = union(n.orphans, more.orphans)
	n.steps = append(n.steps, more.steps...)
	n.acts = union(n.acts, more.acts)
	n.advice = union(n.advice, more.advice)
	if more.undelete != "" {
		n.undelete = more.undelete
	}
	if more.restore != nil {
		merged := *more.restore
		if n.restore != nil {
			merged.current = merged.current && n.restore.current
			merged.lost = merged.lost || n.restore.lost
		}
		n.restore = &merged
	}
}

// union appends the elements that a list does not have.
func union[T comparable](list, more []T) []T {
	for _, one := range more {
		if !slices.Contains(list, one) {
			list = append(list, one)
		}
	}
	return list
}
