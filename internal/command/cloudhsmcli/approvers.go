package cloudhsmcli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/hsm/hsmproto"
)

// listApproversCommand is `quorum token-sign list-approvers`, which AWS's CLI does not have. It needs no login.
type listApproversCommand struct{}

// listedQuorum names the users whose signatures count for a key, or for the admins' services.
type listedQuorum struct {
	Key       string   `json:"key,omitempty"` // its reference
	Owner     string   `json:"owner,omitempty"`
	Value     int      `json:"value"` // the highest
	Approvers []string `json:"approvers"`
}

func (*listApproversCommand) run(ctx context.Context, s *session) (any, error) {
	all, err := s.listQuorums(ctx)
	return object{{"quorums", all}}, err
}

// listQuorums returns the admins' quorum, followed by the keys' quorums. If listing the keys fails, it still returns the admins' quorum.
func (s *session) listQuorums(ctx context.Context) ([]listedQuorum, error) {
	users, err := s.cluster.Users(ctx)
	if err != nil {
		return nil, err
	}
	q, err := s.cluster.Quorum(ctx)
	if err != nil {
		return nil, err
	}
	admins := listedQuorum{Value: max(q.Values[hsmproto.ServiceUser], q.Values[hsmproto.ServiceQuorum], q.Values[hsmproto.ServiceCluster]), Approvers: []string{}}
	for _, u := range users.Users {
		if u.Role == hsmproto.RoleAdmin && slices.Contains(q.Registered, u.Name) {
			admins.Approvers = append(admins.Approvers, u.Name)
		}
	}
	all := []listedQuorum{admins}
	keys, err := s.cluster.KeyApprovers(ctx)
	for _, k := range keys {
		all = append(all, listedQuorum{reference(k.Reference), k.Owner, k.Quorum, k.Users})
	}
	return all, err
}

// watchApprovers returns a function that prints a note for each quorum that has changed since. Notes go to standard error, because programs
// read the JSON on standard output.
func (s *session) watchApprovers(ctx context.Context) (noteChanges func()) {
	before, _ := s.listQuorums(ctx) // a failure only costs notes
	return func() {
		after, _ := s.listQuorums(ctx)
		for _, now := range after {
			i := slices.IndexFunc(before, func(q listedQuorum) bool { return q.Key == now.Key })
			if i >= 0 && now.Value > 1 {
				_, _ = fmt.Fprint(s.env.Stderr, now.noteSince(before[i]))
			}
		}
	}
}

// noteSince returns a line that describes the quorum's change, or "".
func (q listedQuorum) noteSince(old listedQuorum) string {
	subject, was, now := "the admins' quorum", strings.Join(old.Approvers, ", "), strings.Join(q.Approvers, ", ")
	if q.Key != "" {
		subject = "key " + q.Key
	}
	note := fmt.Sprintf("note: %s needs %d approvers, and has %s", subject, q.Value, now)
	if was != now {
		note += " (before this command: " + was + ")"
	} else if old.Value == q.Value {
		return ""
	}
	if len(q.Approvers) <= q.Value {
		note += ". There is no spare approver: if one private key is lost, the quorum cannot be reached"
	}
	return note + ".\n"
}
