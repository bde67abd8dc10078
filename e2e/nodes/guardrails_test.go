//go:build long

package nodes

import (
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/organizations"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

// team creates an account, and returns a use of its key.
func (w *world) team(account string) func(*keywardtest.Installation) error {
	admin := keywardtest.CreateTeam(w, w.at.Config(), account)
	key := must.Value(kms.NewFromConfig(admin).CreateKey(w.Context(), nil))(w).KeyMetadata.Arn
	return encrypt(w.T, admin.Credentials, *key)
}

func (w *world) guardrail() permission {
	account := "444455556666"
	use := w.team(account)
	id := keywardtest.AttachGuardrail(w, w.at.Config(), account, keywardtest.Freeze)
	client := organizations.NewFromConfig(w.at.Config())

	return permission{"guardrail", func() error {
		_, err := client.AttachPolicy(w.Context(), &organizations.AttachPolicyInput{PolicyId: id, TargetId: &account})
		return err
	}, func() error {
		_, err := client.DetachPolicy(w.Context(), &organizations.DetachPolicyInput{PolicyId: id, TargetId: &account})
		return err
	}, use}
}

func (w *world) closedAccount() permission {
	account := "777788889999"
	use := w.team(account)

	closeAccount := func() error {
		in := organizations.CloseAccountInput{AccountId: &account}
		_, err := organizations.NewFromConfig(w.at.Config()).CloseAccount(w.Context(), &in)
		return err
	}
	must.Do(w, closeAccount())

	return permission{"closed account", closeAccount, func() error {
		in := operator.ReopenAccountInput{AccountId: &account}
		return operatorclient.New(w.at.Config()).Call(w.Context(), "ReopenAccount", &in, nil)
	}, use}
}
