package iam_test

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/base/arn"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/identity/identitytest"
	"keyward/internal/storage/sqlite"
)

func TestProviderWithInvalidUTF8(t *testing.T) {
	const invalid = "localhost:1/caf\xe9\xe9"
	w := identitytest.New(t)
	client := w.IAM(w.Admin)
	ctx := t.Context()

	create := func(url string) error {
		_, err := client.CreateOpenIDConnectProvider(ctx, &iam.CreateOpenIDConnectProviderInput{Url: &url})
		return err
	}
	if err := create("https://" + invalid); identitytest.Code(err) != "ValidationError" {
		t.Fatalf("creating the provider: got %v, want ValidationError", err)
	}

	db := must.Get(sql.Open("sqlite", sqlite.URI(filepath.Join(w.Dir, "keyward.db"), "_pragma=busy_timeout(10000)")))
	t.Cleanup(func() { must.Do(t, db.Close()) })

	for _, asListed := range []bool{true, false} {
		must.Do(t, create("https://localhost:1/valid"))
		must.Get(db.ExecContext(ctx, `UPDATE iam_provider SET url = ?`, invalid)) // as 0.6.0 stored it

		name := arn.IAM(identitytest.Account, "oidc-provider/"+invalid)
		if asListed {
			name = *must.Get(client.ListOpenIDConnectProviders(ctx, nil)).OpenIDConnectProviderList[0].Arn
		}
		in := &iam.DeleteOpenIDConnectProviderInput{OpenIDConnectProviderArn: &name}
		must.Value(client.DeleteOpenIDConnectProvider(ctx, in))(t)

		if left := must.Get(client.ListOpenIDConnectProviders(ctx, nil)).OpenIDConnectProviderList; len(left) != 0 {
			t.Fatalf("%q was not deleted", name)
		}
	}
}
