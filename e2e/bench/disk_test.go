//go:build long

package bench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
	"keyward/internal/storage/sqlite"
)

// services is how many users call in turn, each with a key of its own.
const services = 200

// BenchmarkDisk measures the space that the event of a call takes in the database, for 90 days, and in the files of the audit trail. Events are
// packed into the database as often as when each of the services calls once in two seconds.
func BenchmarkDisk(b *testing.B) {
	i := keywardtest.Start(b, keywardtest.Options{Args: []string{"--empty", "--audit", "relaxed"}}) // this benchmark needs not wait for the disk
	clients, keys := callers(b, i)
	encrypted, err := clients[0].Encrypt(b.Context(), &kms.EncryptInput{KeyId: &keys[0], Plaintext: []byte("x")})
	if err != nil {
		b.Fatal(err)
	}
	purpose := map[string]string{"service": "invoices", "tenant": "1234abcd-12ab-34cd-56ef-1234567890ab"}
	for _, c := range []struct {
		name string
		pack int // calls until events are packed
		call func(ctx context.Context, client *kms.Client, key *string) error
	}{
		{"Encrypt", services, func(ctx context.Context, client *kms.Client, key *string) error {
			_, err := client.Encrypt(ctx, &kms.EncryptInput{KeyId: key, Plaintext: []byte("x")})
			return err
		}},
		{"GenerateDataKey-with-context", services, func(ctx context.Context, client *kms.Client, key *string) error {
			_, err := client.GenerateDataKey(ctx, &kms.GenerateDataKeyInput{KeyId: key, KeySpec: types.DataKeySpecAes256, EncryptionContext: purpose})
			return err
		}},
		{"DescribeKey", services, func(ctx context.Context, client *kms.Client, key *string) error {
			_, err := client.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: key})
			return err
		}},
		{"UpdateKeyDescription", services, func(ctx context.Context, client *kms.Client, key *string) error {
			_, err := client.UpdateKeyDescription(ctx, &kms.UpdateKeyDescriptionInput{KeyId: key, Description: aws.String("for invoices")})
			return err
		}},
		{"refused-Decrypt", services, func(ctx context.Context, client *kms.Client, key *string) error {
			_, err := client.Decrypt(ctx, &kms.DecryptInput{KeyId: &keys[1], CiphertextBlob: encrypted.CiphertextBlob})
			if _, ok := errors.AsType[*types.IncorrectKeyException](err); ok {
				return nil
			}
			return fmt.Errorf("not refused: %w", err)
		}},
		{"Encrypt-of-one-service", 20_000, func(ctx context.Context, _ *kms.Client, _ *string) error {
			_, err := clients[0].Encrypt(ctx, &kms.EncryptInput{KeyId: &keys[0], Plaintext: []byte("x")})
			return err
		}},
		{"Encrypt-every-two-seconds", 1, func(ctx context.Context, _ *kms.Client, _ *string) error {
			_, err := clients[0].Encrypt(ctx, &kms.EncryptInput{KeyId: &keys[0], Plaintext: []byte("x")})
			return err
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			database, trail := used(b, i)
			events := 0
			for n := 0; b.Loop(); n++ {
				if err := c.call(b.Context(), clients[n%services], &keys[n%services]); err != nil {
					b.Fatal(err)
				}
				if events++; events%c.pack == 0 {
					pack(b, i)
					events++
				}
			}
			databaseAfter, trailAfter := used(b, i)
			b.ReportMetric((databaseAfter-database)/float64(events), "database-B/event")
			b.ReportMetric((trailAfter-trail)/float64(events), "trail-B/event")
		})
	}
}

// callers creates the services.
func callers(b *testing.B, i *keywardtest.Installation) (clients []*kms.Client, keys []string) {
	b.Helper()
	admin := iam.NewFromConfig(i.Config())
	for n := range services {
		name := aws.String(fmt.Sprintf("service-%d", n))
		_, err := admin.CreateUser(b.Context(), &iam.CreateUserInput{UserName: name})
		if err != nil {
			b.Fatal(err)
		}
		_, err = admin.PutUserPolicy(b.Context(), &iam.PutUserPolicyInput{UserName: name, PolicyName: aws.String("kms"), PolicyDocument: aws.String(
			`{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "kms:*", "Resource": "*"}]}`)})
		if err != nil {
			b.Fatal(err)
		}
		access, err := admin.CreateAccessKey(b.Context(), &iam.CreateAccessKeyInput{UserName: name})
		if err != nil {
			b.Fatal(err)
		}
		config := i.Config()
		config.Credentials = credentials.NewStaticCredentialsProvider(*access.AccessKey.AccessKeyId, *access.AccessKey.SecretAccessKey, "")
		clients = append(clients, kms.NewFromConfig(config))
		created, err := clients[n].CreateKey(b.Context(), &kms.CreateKeyInput{})
		if err != nil {
			b.Fatal(err)
		}
		keys = append(keys, *created.KeyMetadata.KeyId)
	}
	return clients, keys
}

// pack makes an installation pack its events into the database.
func pack(b *testing.B, i *keywardtest.Installation) {
	b.Helper()
	if err := operatorclient.New(i.Config()).Call(b.Context(), "BeginBackup", &operator.BeginBackupInput{}, nil); err != nil {
		b.Fatal(err)
	}
}

// used returns the bytes in the pages of the database that are in use, and in the files of the audit trail, once all events are there.
func used(b *testing.B, i *keywardtest.Installation) (database, trail float64) {
	b.Helper()
	if err := operatorclient.New(i.Config()).Call(b.Context(), "DeliverTrail", &operator.DeliverTrailInput{}, nil); err != nil {
		b.Fatal(err)
	}
	db, err := sql.Open("sqlite", sqlite.URI(filepath.Join(i.Data, "keyward.db"), "mode=ro"))
	if err != nil {
		b.Fatal(err)
	}
	err = db.QueryRow(`SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size`).Scan(&database)
	if err := errors.Join(err, db.Close()); err != nil {
		b.Fatal(err)
	}
	err = filepath.WalkDir(filepath.Join(i.Data, "trail"), func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err == nil {
			trail += float64(info.Size())
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return database, trail
}
