package clusters

import (
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
)

var processCredentials atomic.Pointer[aws.CredentialsProvider]

// UseCredentials overrides the credentials in the process's environment, which cannot be renewed.
func UseCredentials(provider aws.CredentialsProvider) { processCredentials.Store(&provider) }

func withProcessCredentials(o *cloudhsmv2.Options) {
	if provider := processCredentials.Load(); provider != nil {
		o.Credentials = *provider
	}
}
