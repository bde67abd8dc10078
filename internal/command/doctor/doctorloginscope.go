package doctor

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/secret"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
)

// checkLoginScope returns an error unless the admin login in the environment is meant for a
// cluster. Trying it everywhere would lock the admins of all other clusters after five runs.
func (c *Command) checkLoginScope(ctx context.Context, env target.Env, account aws.Config, cluster string) error {
	if (c.KeyStore != "" || c.Key != "") && !c.redirected {
		return nil
	}

	stores, err := storesByCluster(ctx, account)
	if err != nil {
		return err
	}

	id := aws.ToString(stores[cluster].CustomKeyStoreId)
	prompted := id != "" && id == c.promptedStore
	if len(stores) == 1 && !c.moved || prompted || matchesStoredPassword(env, stores[cluster]) {
		return nil
	}

	remedy := terminal.Command("keyward", "doctor", "--key-store", id)
	if c.guest {
		remedy += " --account " + c.Account
	}
	return &diagnosis.Missing{
		Why:    "the keys in the HSMs were not listed, because the admin login may belong to another key store's cluster",
		Remedy: remedy,
	}
}

// storesByCluster returns the CloudHSM key stores by cluster ID.
func storesByCluster(ctx context.Context, account aws.Config) (map[string]types.CustomKeyStoresListEntry, error) {
	stores := make(map[string]types.CustomKeyStoresListEntry)
	for pages := kms.NewDescribeCustomKeyStoresPaginator(kms.NewFromConfig(account), nil); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}

		for _, store := range page.CustomKeyStores {
			if store.CloudHsmClusterId != nil {
				stores[*store.CloudHsmClusterId] = store
			}
		}
	}
	return stores, nil
}

// matchesStoredPassword reports whether CLOUDHSM_PIN contains the admin password that keyward
// generated for a key store's cluster.
func matchesStoredPassword(env target.Env, store types.CustomKeyStoresListEntry) bool {
	_, given, err := cloudhsmcli.ReadPin(env.Getenv)
	if err != nil {
		return false
	}
	defer given.Wipe()

	text, err := servicedir.ReadFile(hsmadmin.AdminPassword(aws.ToString(store.TrustAnchorCertificate)))
	if err != nil {
		return false
	}
	stored := secret.New(usertext.Secret(text))
	defer stored.Wipe()

	return given.Equal(stored)
}
