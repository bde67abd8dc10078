package ec2client

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
)

func TestEndpoint(t *testing.T) {
	for region, want := range map[string]string{
		"us-east-1":     "https://ec2.us-east-1.amazonaws.com/",
		"us-gov-west-1": "https://ec2.us-gov-west-1.amazonaws.com/",
		"cn-north-1":    "https://ec2.cn-north-1.amazonaws.com.cn/",
	} {
		if got, err := New(aws.Config{Region: region}).endpoint(t.Context()); got != want {
			t.Errorf("%s: %s, %v", region, got, err)
		}
	}
}
