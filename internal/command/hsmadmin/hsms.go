package hsmadmin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/hsm/hsmclient"
)

// HSMs asks the HSMs of clusters with a CloudHSM CLI. It implements gather.HSMs.
type HSMs struct {
	// Run runs a command line of the CLI and returns its standard output.
	Run func(ctx context.Context, args ...string) ([]byte, error)
	// Administrator reports whether the environment of Run has an administrator's login. Labels needs it.
	Administrator bool
	Own           bool // the CLI is keyward's, which also lists the approvers of keys
	// CheckLoginScope returns an error if the login may be meant for another cluster. It may be nil.
	CheckLoginScope func(ctx context.Context, cluster string) error

	refused sync.Map // IDs of clusters that refused the login
}

// errRefused is returned for a login that the HSMs have refused. It is not tried again, because five wrong passwords lock the user.
var errRefused = &diagnosis.Missing{
	Why:           "the HSMs rejected the admin credentials in CLOUDHSM_PIN; five failed logins lock the user",
	Remedy:        gather.LoginRemedy,
	LoginRejected: true,
}

// Call runs a command on a cluster and decodes "data" into out.
func (h *HSMs) Call(ctx context.Context, cluster string, out any, args ...string) error {
	text, err := h.Run(ctx, append(args, "--cluster-id", cluster)...)
	if err != nil {
		return err
	}
	var answer struct {
		ErrorCode int             `json:"error_code"`
		Data      json.RawMessage `json:"data"`
	}
	if err := json.Unmarshal(text, &answer); err != nil {
		return fmt.Errorf("parsing the cloudhsm-cli output: %w", err)
	}
	if answer.ErrorCode != 0 {
		return classify(strings.Trim(string(answer.Data), `"`))
	}
	return json.Unmarshal(answer.Data, out)
}

// classify returns the error for a message of CloudHSM CLI. AWS's CLI has the same code for all errors, so only the text has the cause.
func classify(message string) error {
	switch {
	case strings.Contains(message, "Incorrect authentication credentials"):
		return errRefused
	case strings.Contains(message, hsmclient.LastAttemptReason):
		return notTried("run the command at a terminal")
	case strings.Contains(message, diagnosis.NoCertificate):
		return gather.Uncertified(message)
	case strings.Contains(message, "certificate") && !strings.Contains(message, "client certificate"):
		return gather.Untrusted(message)
	default:
		const advice = "If the HSMs run on another host, run the command there."
		return errors.New(strings.Replace(message, cloudhsmcli.MachinesAdvice, advice, 1))
	}
}

// Users implements gather.HSMs.
func (h *HSMs) Users(ctx context.Context, c *types.Cluster) ([]diagnosis.User, error) {
	var list struct {
		Users []struct {
			Username string            `json:"username"`
			Role     string            `json:"role"`
			Locked   string            `json:"locked"`
			Mfa      []json.RawMessage `json:"mfa"`
			Quorum   []json.RawMessage `json:"quorum"`
			Coverage string            `json:"cluster-coverage"`
		} `json:"users"`
	}
	if err := h.Call(ctx, aws.ToString(c.ClusterId), &list, "user", "list"); err != nil {
		return nil, err
	}
	var all []diagnosis.User
	for _, u := range list.Users {
		all = append(all, diagnosis.User{Name: u.Username, Role: u.Role, Locked: u.Locked, MFA: len(u.Mfa) > 0, Approves: len(u.Quorum) > 0, Coverage: u.Coverage})
	}
	return all, nil
}

// Rules implements gather.HSMs. The level of enforcement needs a login, and does not matter to a CLI that the HSMs accept.
func (h *HSMs) Rules(ctx context.Context, c *types.Cluster) (rules diagnosis.Rules, err error) {
	if err := h.Call(ctx, aws.ToString(c.ClusterId), &rules.Quorums, "quorum", "token-sign", "list-quorum-values"); err != nil {
		return rules, err
	}
	if h.Own {
		var listed struct{ Quorums []diagnosis.KeyQuorum }
		rules.KeysError = h.Call(ctx, aws.ToString(c.ClusterId), &listed, "quorum", "token-sign", "list-approvers")
		rules.Keys = slices.DeleteFunc(listed.Quorums, func(q diagnosis.KeyQuorum) bool { return q.Key == "" })
	}
	if aws.ToString(c.HsmType) == "hsm1.medium" { // it has no mTLS
		return rules, nil
	}
	var list struct {
		Anchors []struct {
			Reference   string `json:"certificate-reference"`
			Certificate string `json:"certificate"`
		} `json:"trust_anchors"`
	}
	err = h.Call(ctx, aws.ToString(c.ClusterId), &list, "cluster", "mtls", "list-trust-anchors")
	for _, a := range list.Anchors {
		rules.Anchors = append(rules.Anchors, diagnosis.Anchor(a))
	}
	return rules, err
}

// pageSize is how many keys one command lists.
const pageSize = "1000"

// Labels implements gather.HSMs.
func (h *HSMs) Labels(ctx context.Context, c *types.Cluster) (labels []string, err error) {
	if !h.Administrator {
		return nil, gather.ErrNoLogin
	}
	if h.CheckLoginScope != nil {
		if err := h.CheckLoginScope(ctx, aws.ToString(c.ClusterId)); err != nil {
			return nil, err
		}
	}
	if _, refused := h.refused.Load(aws.ToString(c.ClusterId)); refused {
		return nil, errRefused
	}
	args := []string{"key", "list", "--max-items", pageSize}
	for token := ""; ; {
		var page struct {
			Keys []struct {
				Attributes struct {
					Label string `json:"label"`
				} `json:"attributes"`
			} `json:"matched_keys"`
			Next string `json:"next_token"`
		}
		err := h.Call(ctx, aws.ToString(c.ClusterId), &page, args...)
		if errors.Is(err, errRefused) {
			h.refused.Store(aws.ToString(c.ClusterId), true)
		}
		if err != nil {
			return nil, err
		}
		for _, k := range page.Keys {
			labels = append(labels, k.Attributes.Label)
		}
		if token = page.Next; token == "" {
			return labels, nil
		}
		args = []string{"key", "list", "--max-items", pageSize, "--starting-token", token}
	}
}
