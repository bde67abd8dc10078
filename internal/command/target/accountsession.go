package target

import (
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operatorclient"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// AccountSession returns credentials for another account, which the caller's own credentials open and
// renew. Without a sealer, they can only run the doctor's checks. The account's audit log gets the
// event in the Region of own.
func AccountSession(own aws.Config, account string, sealer *installation.RequestSealer) aws.CredentialsProvider {
	open := func(ctx context.Context) (_ aws.Credentials, err error) {
		in := operator.OpenAccountSessionInput{AccountId: &account}
		if sealer != nil {
			if in.SealProof, err = sealer.SealProof(account); err != nil {
				return aws.Credentials{}, err
			}
		}

		// The cache removes the caller's deadline.
		ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
		defer cancel()

		var out operator.OpenAccountSessionOutput
		err = operatorclient.New(own).Call(ctx, "OpenAccountSession", &in, &out)
		return aws.Credentials{
			AccessKeyID:     out.AccessKeyId,
			SecretAccessKey: out.SecretAccessKey,
			SessionToken:    out.SessionToken,
			CanExpire:       true,
			Expires:         time.Now().Add(time.Duration(out.DurationSeconds) * time.Second),
		}, err
	}

	return aws.NewCredentialsCache(aws.CredentialsProviderFunc(open), func(o *aws.CredentialsCacheOptions) {
		o.ExpiryWindow = time.Minute
	})
}

const sessionTimeout = 15 * time.Second

// UnlockSealer implements Target.
func (shellTarget) UnlockSealer(ctx context.Context, data string) (*installation.RequestSealer, error) {
	return installation.NewRequestSealer(ctx, installation.Config{Data: data})
}

// UnlockSealer implements Target.
func (t *serviceTarget) UnlockSealer(ctx context.Context, _ string) (sealer *installation.RequestSealer, err error) {
	err = t.asService(func() error {
		sealer, err = installation.NewRequestSealer(ctx, t.Config())
		return err
	})
	return sealer, err
}

// UnlockSealer implements Target.
func (p *podTarget) UnlockSealer(ctx context.Context, _ string) (*installation.RequestSealer, error) {
	if !p.UseSeal {
		return nil, errors.New("exec.useSeal is false")
	}

	config := p.installation
	config.SealConfig = p.Seal.SealConfig()
	return installation.NewRequestSealer(ctx, config)
}

// UseRegion signs all further requests for a Region.
func (i *Connection) UseRegion(region string) {
	i.Config.Region = region
	i.Client = operatorclient.New(i.Config)
}
