// This client calls KMS, IAM and STS with the default configuration, or with the profile in PROFILE.
package main

import (
	"context"
	"errors"
	"log"
	"os"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

func main() {
	ctx := context.Background()
	cfg, err := config.LoadDefaultConfig(ctx, config.WithSharedConfigProfile(os.Getenv("PROFILE")))
	if err != nil {
		log.Fatal(err)
	}

	_, kmsErr := kms.NewFromConfig(cfg).CreateKey(ctx, nil)
	_, iamErr := iam.NewFromConfig(cfg).GetUser(ctx, nil)
	_, stsErr := sts.NewFromConfig(cfg).GetCallerIdentity(ctx, nil)
	if err := errors.Join(kmsErr, iamErr, stsErr); err != nil {
		log.Fatal(err)
	}
}
