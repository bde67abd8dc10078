package operator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// OpenAccountSessionInput asks for a session in an account other than the management account.
type OpenAccountSessionInput struct {
	AccountId *string
	// SealProof makes it a session of the account's root user. Without it, the session can only run
	// the doctor's checks.
	SealProof []byte
}

// OpenAccountSessionOutput has temporary credentials.
type OpenAccountSessionOutput struct {
	AccessKeyId, SecretAccessKey, SessionToken string
	DurationSeconds                            int64
}

// The sessions are short, because the operator's policies no longer affect them.
const (
	examinationLength = 15 * time.Minute
	repairLength      = time.Hour
)

// examinationActions are those of the doctor, except for the use of keys.
const examinationActions = `[
	"cloudhsm:DescribeBackups", "cloudhsm:DescribeClusters", "cloudtrail:LookupEvents",
	"ec2:DescribeNetworkAcls", "ec2:DescribeNetworkInterfaces", "ec2:DescribeSecurityGroups",
	"ec2:DescribeSubnets", "iam:GetAccountAuthorizationDetails", "iam:ListOpenIDConnectProviders",
	"keyward:ExplainPermission", "keyward:FindLostKeys", "keyward:GetClock", "keyward:GetHsmAuditLog",
	"keyward:GetKeyStoreSessions", "keyward:GetLastConnectionError", "keyward:GetProxyHealth",
	"keyward:DiagnoseKeyStore", "keyward:ListEndings", "keyward:ListHsmUsers",
	"kms:DescribeCustomKeyStores", "kms:DescribeKey", "kms:GenerateRandom", "kms:GetKeyLastUsage",
	"kms:ListAliases", "kms:ListKeys"]`

// examinationPolicy needs the Deny, because key policies can allow a federated user directly.
const examinationPolicy = `{"Version": "2012-10-17", "Statement": [
	{"Effect": "Allow", "Action": ` + examinationActions + `, "Resource": "*"},
	{"Effect": "Deny", "NotAction": ` + examinationActions + `, "Resource": "*"}]}`

// openAccountSession has a name without any of the verbs that policies for readers allow by wildcards.
func (s *PeopleService) openAccountSession(
	ctx context.Context, c *operation.Call, in *OpenAccountSessionInput,
) (*OpenAccountSessionOutput, error) {
	account := *in.AccountId
	if account == s.FirstAccount { // the session would have installation-wide permissions
		return nil, fault.New("ValidationException",
			"%s is the management account. Use your own credentials there.", account)
	}

	withSeal := in.SealProof != nil
	if withSeal {
		proven, err := s.OpenSealProof(ctx, in.SealProof)
		if err != nil {
			return nil, err
		}
		if proven != account {
			return nil, fault.New("ValidationException", "The seal proof is for another account.")
		}
	}

	if _, err := s.Identity.Account(ctx, account); errors.Is(err, fault.ErrNotFound) {
		return nil, fault.New("NotFoundException", "Account %s does not exist.", account)
	} else if err != nil {
		return nil, fmt.Errorf("reading account %s: %w", account, err)
	}

	session := accountSession(account, c.Caller, withSeal, s.Identity.Now())

	// As with AssumeRole, a scheduled doctor must not fill the history of changes.
	c.Event.ReadOnly = !withSeal

	// A shared event does not show its caller to the other account.
	c.Event.Additional.Add("operatorArn", c.Caller.ARN)
	c.Event.Additional.Add("sessionName", session.Name)
	c.Event.Additional.Add("withSeal", withSeal)
	c.Event.Share(account, uuid.NewString)

	key, token, err := s.Identity.InsertSession(ctx, c.Event, session, func(identity.Tx) error { return nil })
	if err != nil {
		return nil, err
	}
	return &OpenAccountSessionOutput{
		AccessKeyId:     session.AccessKeyID,
		SecretAccessKey: string(key.Expose()),
		SessionToken:    string(token.Expose()),
		DurationSeconds: int64(session.Expires.Sub(session.Created).Seconds()),
	}, nil
}

// accountSession uses only kinds of sessions that nodes of earlier releases enforce. An examination is a
// federated user, which cannot call IAM or STS. An owner session with a session policy could shed that
// policy with GetSessionToken.
func accountSession(account string, operator policy.Caller, withSeal bool, now time.Time) *identity.Session {
	session := &identity.Session{
		AccessKeyID: identity.NewID(identity.SessionPrefix),
		Account:     account,
		PrincipalID: account,
		Created:     now,
	}

	session.Name = identity.OperatorPrefix + operatorName(operator)

	if withSeal {
		session.Kind = identity.OwnerSession
		session.Expires = now.Add(repairLength)
		return session
	}

	session.Kind = identity.FederatedSession
	session.Expires = now.Add(examinationLength)
	session.Scoped = true
	session.Inline = []string{examinationPolicy}
	return session
}

// operatorName returns the name of a user or a session, such as "alice" or "host:alice", or "root".
func operatorName(caller policy.Caller) string {
	if caller.UserName != "" {
		return caller.UserName
	}
	return caller.ARN[strings.LastIndexAny(caller.ARN, ":/")+1:]
}
