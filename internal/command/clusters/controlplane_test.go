package clusters

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmtest"
)

const (
	clusterA = "cluster-aaaaaaaaaaa"
	clusterB = "cluster-bbbbbbbbbbb"
)

// TestMain keeps calls of AWS in this process: no test should make any.
func TestMain(m *testing.M) {
	hsmtest.RunHsm()
	proxy := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { panic("a test called " + r.Host) }))
	if err := os.Setenv("HTTPS_PROXY", proxy.URL); err != nil {
		panic(err)
	}
	m.Run()
}

// controlPlane answers DescribeClusters with these clusters.
func controlPlane(t *testing.T, clusters ...map[string]any) (url string) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct{ Filters map[string][]string }
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil || !strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".DescribeClusters") {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		var found []map[string]any
		for _, cluster := range clusters {
			ids, ok := request.Filters["clusterIds"]
			if !ok || slices.Contains(ids, cluster["ClusterId"].(string)) {
				found = append(found, cluster)
			}
		}
		w.Header().Set("Content-Type", "application/x-amz-json-1.1")
		_ = json.NewEncoder(w).Encode(map[string]any{"Clusters": found})
	}))
	t.Cleanup(server.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "AKIAIOSFODNN7EXAMPLE")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_REGION", "us-east-1")
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	return server.URL
}

func hsm(address, state string) map[string]any {
	return map[string]any{"HsmId": "hsm-" + address, "EniIp": address, "State": state}
}

func describedCluster(id, state string, hsms ...map[string]any) map[string]any {
	return map[string]any{
		"ClusterId": id, "State": state, "Hsms": hsms, "Certificates": map[string]any{"ClusterCertificate": "PEM of " + id},
	}
}

func TestActiveHsms(t *testing.T) {
	controlPlane(t,
		describedCluster(clusterA, "ACTIVE", hsm("127.9.0.1", "ACTIVE"), hsm("127.9.0.2", "DEGRADED"), hsm("127.9.0.3", "ACTIVE")),
		describedCluster(clusterB, "ACTIVE"))
	got, certificate, err := ActiveHsms(t.Context(), clusterconfig.Config{ClusterID: clusterA})
	if err != nil || !slices.Equal(got, []string{"127.9.0.1", "127.9.0.3"}) || certificate != "PEM of "+clusterA {
		t.Errorf("%v, certificate %q, %v", got, certificate, err)
	}
	if _, _, err := ActiveHsms(t.Context(), clusterconfig.Config{ClusterID: clusterB}); !errors.Is(err, ErrNoHsm) {
		t.Errorf("a cluster without HSMs: %v", err)
	}
	if _, _, err := ActiveHsms(t.Context(), clusterconfig.Config{ClusterID: "cluster-ccccccccccc"}); err == nil {
		t.Error("a cluster that does not exist has HSMs")
	}
}

func TestEndpointOfTheConfiguration(t *testing.T) {
	url := controlPlane(t, describedCluster(clusterA, "ACTIVE", hsm("127.9.0.1", "ACTIVE")))
	t.Setenv("AWS_ENDPOINT_URL", "")
	t.Setenv("AWS_REGION", "")
	got, _, err := ActiveHsms(t.Context(), clusterconfig.Config{ClusterID: clusterA, Region: "eu-west-1", Endpoint: url})
	if err != nil || len(got) != 1 {
		t.Errorf("%v, %v", got, err)
	}
	t.Setenv("AWS_ENDPOINT_URL", url)
	got, _, err = ActiveHsms(t.Context(), clusterconfig.Config{ClusterID: clusterA, Region: "eu-west-1", Endpoint: "http://127.0.0.1:1"})
	if err != nil || len(got) != 1 {
		t.Errorf("the environment does not outweigh what is remembered: %v, %v", got, err)
	}
}

func TestMissingCredentials(t *testing.T) {
	controlPlane(t, describedCluster(clusterA, "ACTIVE", hsm("127.9.0.1", "ACTIVE")))
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	if _, _, err := ActiveHsms(t.Context(), clusterconfig.Config{ClusterID: clusterA}); !errors.Is(err, ErrNoCredentials) {
		t.Error(err)
	}
}

// TestRolesAreAssumedAtTheEndpoint checks that the role of a profile is not assumed at AWS.
func TestRolesAreAssumedAtTheEndpoint(t *testing.T) {
	controlPlane(t)
	profiles := filepath.Join(t.TempDir(), "config")
	text := "[profile user]\naws_access_key_id = AKIAIOSFODNN7EXAMPLE\naws_secret_access_key = secret\n" +
		"[profile role]\nrole_arn = arn:aws:iam::111122223333:role/operator\nsource_profile = user\n"
	if err := os.WriteFile(profiles, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_CONFIG_FILE", profiles)
	t.Setenv("AWS_PROFILE", "role")
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	asked := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case asked <- r.FormValue("Action"):
		default:
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(server.Close)
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	if _, err := describeClusters(t.Context(), clusterconfig.Config{}); err == nil {
		t.Error("the refused role was assumed")
	}
	select {
	case action := <-asked:
		if action != "AssumeRole" {
			t.Errorf("the first call at the endpoint is %q, not AssumeRole", action)
		}
	default:
		t.Error("the endpoint was not called")
	}
}

func TestOnlyCluster(t *testing.T) {
	for name, test := range map[string]struct {
		clusters []map[string]any
		want     string
	}{
		"one":         {[]map[string]any{describedCluster(clusterA, "ACTIVE")}, clusterA},
		"one deleted": {[]map[string]any{describedCluster(clusterA, "INITIALIZED"), describedCluster(clusterB, "DELETED")}, clusterA},
		"two":         {[]map[string]any{describedCluster(clusterA, "ACTIVE"), describedCluster(clusterB, "ACTIVE")}, ""},
		"none":        {nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			controlPlane(t, test.clusters...)
			got, err := onlyCluster(t.Context(), clusterconfig.Config{})
			if got != test.want || (err == nil) != (test.want != "") {
				t.Errorf("%q, %v", got, err)
			}
		})
	}
}
