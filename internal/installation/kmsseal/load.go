package kmsseal

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
)

// load reads AWS's environment variables and files. If a profile is named, its endpoint and certificates count. The SDK would prefer the variables, which
// may be those for calls to the installation itself.
func load(ctx context.Context, region, profile string) (aws.Config, error) {
	client := awshttp.NewBuildableClient().WithTimeout(requestTimeout)
	options := []func(*config.LoadOptions) error{config.WithRegion(region), config.WithHTTPClient(client)}
	if profile == "" {
		return config.LoadDefaultConfig(ctx, options...)
	}
	loaded, err := config.LoadDefaultConfig(ctx, append(options, config.WithSharedConfigProfile(profile))...)
	if err != nil {
		return loaded, err
	}
	var named config.SharedConfig
	for _, source := range loaded.ConfigSources {
		if c, ok := source.(config.SharedConfig); ok {
			named = c
		}
	}
	endpoint, _, _ := named.GetServiceBaseEndpoint(ctx, "KMS") // never returns an error
	endpoint = cmp.Or(os.Getenv("AWS_ENDPOINT_URL_KMS"), endpoint, named.BaseEndpoint)
	loaded.BaseEndpoint, loaded.ConfigSources = nil, nil
	if endpoint != "" {
		loaded.BaseEndpoint = &endpoint
	}
	var roots *x509.CertPool // nil means the system's
	if named.CustomCABundle != "" {
		text, err := os.ReadFile(named.CustomCABundle)
		if err != nil {
			return loaded, err
		}
		roots = x509.NewCertPool()
		roots.AppendCertsFromPEM(text)
	}
	loaded.HTTPClient = client.WithTransportOptions(func(t *http.Transport) {
		t.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	})
	return loaded, nil
}
