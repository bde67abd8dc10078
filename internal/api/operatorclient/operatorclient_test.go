package operatorclient_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operatorclient"
)

func TestAnswersOfAProxy(t *testing.T) {
	for status, want := range map[int]string{
		http.StatusForbidden:           "a proxy in front of it rejected",
		http.StatusTooManyRequests:     "proxy is failing or throttling requests",
		http.StatusInternalServerError: "proxy is failing or throttling requests",
		http.StatusBadGateway:          "proxy cannot reach keyward",
	} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", status) }))
		err := operatorclient.New(aws.Config{BaseEndpoint: &proxy.URL}).Call(t.Context(), "ListAccounts", &struct{}{}, nil)
		if proxy.Close(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("status %d: %v", status, err)
		}
	}
}
