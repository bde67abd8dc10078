package devrun

import (
	"cmp"
	"maps"
	"net/url"
	"strings"

	"keyward/internal/base/shellenv"
	"keyward/internal/installation"
)

const endpointVariable = "AWS_ENDPOINT_URL"

// ownServices always go to the server. Those that keyward implements only in part, such as EC2, go
// there unless they have an endpoint of their own.
var ownServices = []string{"KMS", "IAM", "STS", "CLOUDHSM_V2"}

// directService bypasses the server, because its clients speak HTTP/2 without TLS.
const directService = "KINESIS"

// emulatedServices inherit an endpoint that the developer has set for all services, such as
// LocalStack's. That endpoint cannot stay in AWS_ENDPOINT_URL: it may be a production KMS, and
// scripts and keyward's own commands read only that variable.
var emulatedServices = strings.Fields(`
	ACM API_GATEWAY APIGATEWAYV2 APPSYNC ATHENA BATCH CLOUDFORMATION CLOUDFRONT CLOUDWATCH
	CLOUDWATCH_EVENTS CLOUDWATCH_LOGS COGNITO_IDENTITY COGNITO_IDENTITY_PROVIDER CONFIG_SERVICE
	DYNAMODB DYNAMODB_STREAMS ECR ECS EFS EKS ELASTICACHE ELASTICSEARCH_SERVICE EVENTBRIDGE FIREHOSE
	GLUE KAFKA KINESIS LAMBDA OPENSEARCH ORGANIZATIONS RDS REDSHIFT ROUTE_53 S3 S3_CONTROL SCHEDULER
	SECRETS_MANAGER SES SESV2 SFN SNS SQS SSM SWF`)

// keepOtherEndpoints moves the developer's endpoints into service-specific variables, the only
// setting that takes precedence over the server's AWS_ENDPOINT_URL. An emulator of --forward
// replaces the endpoint for all services, but not those for single ones.
func (env variables) keepOtherEndpoints(p profiles, emulator *url.URL) {
	setDefault := func(service, url string) {
		name := endpointVariable + "_" + strings.ToUpper(service)
		if env[name] == "" && url != "" {
			env[name] = url
		}
	}

	if emulator != nil {
		for service, url := range p.serviceEndpoints() {
			setDefault(service, url)
		}
		setDefault(directService, emulator.String())
		return
	}

	for service, url := range p.serviceEndpoints() {
		setDefault(service, cmp.Or(env[endpointVariable], url))
	}
	for _, service := range emulatedServices {
		setDefault(service, cmp.Or(env[endpointVariable], p.selected["endpoint_url"]))
	}
}

func (env variables) useServer(server installation.Environment) {
	maps.Copy(env, parseVariables(server.Variables()))
	for _, name := range shellenv.Options {
		env[name] = "false"
	}

	for _, service := range ownServices {
		env[endpointVariable+"_"+service] = server.Endpoint

		// Some tools have variables of their own, such as Vault's AWS_KMS_ENDPOINT.
		if name := "AWS_" + service + "_ENDPOINT"; env[name] != "" {
			env[name] = server.Endpoint
		}
	}
}
