//go:build long

// Package matrix calls every operation of the KMS API on a key of every spec, usage and origin, and compares the results with
// docs/reference/key-operations.md.
package matrix

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"

	"keyward/internal/api/xks/xkstest"
	"keyward/internal/keywardtest"
)

var update = flag.Bool("update", false, "rewrite docs/reference/key-operations.md")

const page = "../../docs/reference/key-operations.md"

func TestMain(m *testing.M) {
	code := m.Run()
	keywardtest.Cleanup()
	os.Exit(code)
}

// TestPage checks that docs/reference/key-operations.md is up to date.
func TestPage(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{Args: xkstest.Start(t).Flags(t)})
	api := i.KMS()
	w := &world{T: t, i: i, api: api, store: exampleStore(t, api), symmetric: newKey(t, api)}
	seen := w.withoutKey()
	w.connectExternalStore()
	columns := w.examine(kinds())
	complete(t, seen, columns)
	made := render(seen, columns)
	kept, err := os.ReadFile(page)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	if string(kept) == made {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date: run `go test -tags long ./e2e/matrix -update` and review the difference", page)
	}
	if err := os.WriteFile(page, []byte(made), 0o644); err != nil {
		t.Fatal(err)
	}
}

type world struct {
	*testing.T
	i         *keywardtest.Installation
	api       *kms.Client
	store     string
	external  string
	symmetric string
}

// elsewhere returns a client for the Region of replica keys.
func (w *world) elsewhere() *kms.Client {
	config := w.i.Config()
	config.Region = elsewhere
	return kms.NewFromConfig(config)
}

func exampleStore(t *testing.T, api *kms.Client) string {
	t.Helper()
	out, err := api.DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{})
	if err != nil || len(out.CustomKeyStores) != 1 {
		t.Fatalf("%d key stores, %v", len(out.CustomKeyStores), err)
	}
	return *out.CustomKeyStores[0].CustomKeyStoreId
}

func (w *world) connectExternalStore() {
	made, err := w.api.CreateCustomKeyStore(w.Context(), xkstest.Store("Outside"))
	if err == nil {
		_, err = w.api.ConnectCustomKeyStore(w.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: made.CustomKeyStoreId})
	}
	if err != nil {
		w.Fatal(err)
	}
	w.external = *made.CustomKeyStoreId
	w.i.Await("the external key store to connect", func() bool {
		out, err := w.api.DescribeCustomKeyStores(w.Context(), &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: &w.external})
		return err == nil && out.CustomKeyStores[0].ConnectionState == types.ConnectionStateTypeConnected
	})
}

func newKey(t *testing.T, api *kms.Client) string {
	t.Helper()
	out, err := api.CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	return *out.KeyMetadata.Arn
}

// column has the results of all kinds of key with the same results.
type column struct {
	kinds []kind
	cells map[string]string // by operation
}

// examine runs all steps on a key of each kind, and groups kinds with the same results.
func (w *world) examine(kinds []kind) []column {
	var columns []column
	for _, k := range kinds {
		cells := w.outcomes(k)
		same := slices.IndexFunc(columns, func(c column) bool { return reflect.DeepEqual(c.cells, cells) })
		if same < 0 {
			columns, same = append(columns, column{cells: cells}), len(columns)
		}
		columns[same].kinds = append(columns[same].kinds, k)
	}
	return columns
}

const supported = "yes"

func (w *world) outcomes(k kind) map[string]string {
	s := &subject{
		kind: k, ctx: context.Background(), api: w.api, elsewhere: w.elsewhere(), store: w.store, external: w.external, symmetric: w.symmetric,
		wrappingKeys: map[string]*kms.GetParametersForImportOutput{},
	}
	cells := map[string]string{"CreateKey": w.outcome("CreateKey", k, s.create())}
	if cells["CreateKey"] != supported {
		return cells
	}
	for _, step := range steps {
		cells[step.operation] = w.outcome(step.operation, k, step.call(s))
	}
	return cells
}

// outcome returns "yes" or the name of the exception. Errors that AWS never returns for a kind of key, such as an unknown
// operation or an internal error, fail the test.
func (w *world) outcome(operation string, k kind, err error) string {
	if err == nil {
		return supported
	}
	var e smithy.APIError
	if !errors.As(err, &e) || e.ErrorFault() == smithy.FaultServer || e.ErrorCode() == "UnknownOperationException" ||
		e.ErrorCode() == "AccessDeniedException" || e.ErrorCode() == "KMSInternalException" {
		w.Errorf("%s on %s: %v", operation, k, err)
		return "broken"
	}
	return strings.TrimSuffix(e.ErrorCode(), "Exception")
}

// complete checks that every operation of the SDK was called, including those that a new SDK adds.
func complete(t *testing.T, seen map[string]string, columns []column) {
	t.Helper()
	client := reflect.TypeFor[*kms.Client]()
	for i := range client.NumMethod() {
		m := client.Method(i)
		if m.Type.NumIn() < 3 || m.Type.In(1) != reflect.TypeFor[context.Context]() {
			continue
		}
		_, alone := seen[m.Name]
		if _, ofKeys := columns[0].cells[m.Name]; !alone && !ofKeys {
			t.Errorf("%s was not called", m.Name)
		}
	}
}

// withoutKey calls the operations that do not act on a key, and returns their results.
func (w *world) withoutKey() map[string]string {
	none := kind{}
	seen := map[string]string{}
	for name, call := range map[string]func(context.Context) error{
		"ListKeys": func(ctx context.Context) error { return just(w.api.ListKeys(ctx, nil)) },
		"ListAliases": func(ctx context.Context) error {
			return just(w.api.ListAliases(ctx, nil))
		},
		"ListRetirableGrants": func(ctx context.Context) error {
			me := myself
			return just(w.api.ListRetirableGrants(ctx, &kms.ListRetirableGrantsInput{RetiringPrincipal: &me}))
		},
		"GenerateRandom": func(ctx context.Context) error {
			n := int32(32)
			return just(w.api.GenerateRandom(ctx, &kms.GenerateRandomInput{NumberOfBytes: &n, CustomKeyStoreId: &w.store}))
		},
		"DescribeCustomKeyStores": func(ctx context.Context) error { return just(w.api.DescribeCustomKeyStores(ctx, nil)) },
	} {
		seen[name] = w.outcome(name, none, call(w.Context()))
	}
	w.moveStore(seen)
	return seen
}

// moveStore calls the operations on key stores: it deletes the example key store, and creates it again on the same cluster.
func (w *world) moveStore(seen map[string]string) {
	described, err := w.api.DescribeCustomKeyStores(w.Context(), nil)
	if err != nil {
		w.Fatal(err)
	}
	old := described.CustomKeyStores[0]
	const password = "movedOver1"
	saw := func(operation string, err error) { seen[operation] = w.outcome(operation, kind{}, err) }
	saw("DisconnectCustomKeyStore", just(w.api.DisconnectCustomKeyStore(w.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: &w.store})))
	w.await(types.ConnectionStateTypeDisconnected)
	w.changePassword(*old.CloudHsmClusterId, password)
	saw("DeleteCustomKeyStore", just(w.api.DeleteCustomKeyStore(w.Context(), &kms.DeleteCustomKeyStoreInput{CustomKeyStoreId: &w.store})))
	name, secret := "moved", password
	made, err := w.api.CreateCustomKeyStore(w.Context(), &kms.CreateCustomKeyStoreInput{
		CustomKeyStoreName: &name, CloudHsmClusterId: old.CloudHsmClusterId,
		TrustAnchorCertificate: old.TrustAnchorCertificate, KeyStorePassword: &secret,
	})
	saw("CreateCustomKeyStore", err)
	if err != nil {
		w.FailNow()
	}
	w.store = *made.CustomKeyStoreId
	saw("UpdateCustomKeyStore", just(w.api.UpdateCustomKeyStore(w.Context(),
		&kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: &w.store, NewCustomKeyStoreName: old.CustomKeyStoreName})))
	saw("ConnectCustomKeyStore", just(w.api.ConnectCustomKeyStore(w.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: &w.store})))
	w.await(types.ConnectionStateTypeConnected)
}

func (w *world) await(state types.ConnectionStateType) {
	w.i.Await("the key store to be "+string(state), func() bool {
		out, err := w.api.DescribeCustomKeyStores(w.Context(), &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: &w.store})
		return err == nil && out.CustomKeyStores[0].ConnectionState == state
	})
}

// changePassword changes the password of kmsuser with cloudhsm-cli.
func (w *world) changePassword(cluster, password string) {
	w.i.Shell(w.TempDir(), fmt.Sprintf(`keyward cloudhsm-cli --cluster-id %s interactive <<END
login --username admin --role admin --password $(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")
user change-password --username kmsuser --role crypto-user --password %s
logout
END`, cluster, password), "")
}

// render returns the text of the page.
func render(seen map[string]string, columns []column) string {
	var b strings.Builder
	b.WriteString(`# Operations by key

<!-- generated by ` + "`go test -tags long ./e2e/matrix -update`" + ` -->

This page shows which KMS operations work with each key spec, key usage and origin. The results come from calling every operation on a
running installation. "yes" means that the operation succeeded. Any other entry is the name of the exception, without the suffix
"Exception". The results are the same in AWS, except for the [known differences](compatibility.md#deliberate-differences).
Keys with imported key material are tested after the import.

## Kinds of key

| | origin, key specs and usages |
|---|---|
`)
	var refused []column
	var served []column
	for _, c := range columns {
		if c.cells["CreateKey"] == supported {
			served = append(served, c)
		} else {
			refused = append(refused, c)
		}
	}
	for i, c := range served {
		fmt.Fprintf(&b, "| **%s** | %s |\n", letter(i), describe(c.kinds))
	}
	b.WriteString("\nKeys that cannot be created:\n\n| CreateKey returns | origin, key specs and usages |\n|---|---|\n")
	for _, c := range refused {
		fmt.Fprintf(&b, "| %s | %s |\n", c.cells["CreateKey"], describe(c.kinds))
	}
	b.WriteString("\n## Operations on a key\n\n| |")
	for i := range served {
		fmt.Fprintf(&b, " %s |", letter(i))
	}
	b.WriteString("\n|---|" + strings.Repeat("---|", len(served)) + "\n")
	var universal []string
	for _, operation := range operations() {
		if !slices.ContainsFunc(served, func(c column) bool { return c.cells[operation] != supported }) {
			universal = append(universal, operation)
			continue
		}

		fmt.Fprintf(&b, "| %s |", operation)
		for _, c := range served {
			fmt.Fprintf(&b, " %s |", c.cells[operation])
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "\nEvery kind of key supports these operations: %s.\n", strings.Join(universal, ", "))

	b.WriteString("\n## Operations without a key\n\n| operation | result |\n|---|---|\n")
	for _, operation := range slices.Sorted(maps.Keys(seen)) {
		fmt.Fprintf(&b, "| %s | %s |\n", operation, seen[operation])
	}
	return b.String()
}

func letter(i int) string { return string(rune('A' + i)) }

func operations() []string {
	names := make([]string, len(steps))
	for i, s := range steps {
		names[i] = s.operation
	}
	slices.Sort(names)
	return names
}

// describe lists kinds in a table cell, with a line for each origin.
func describe(kinds []kind) string {
	var lines []string
	for _, origin := range types.OriginType("").Values() {
		var parts []string
		for _, usage := range types.KeyUsageType("").Values() {
			var specs []string
			for _, k := range kinds {
				if k.origin == origin && k.usage == usage {
					specs = append(specs, string(k.spec))
				}
			}
			if specs != nil {
				parts = append(parts, fmt.Sprintf("%s (%s)", strings.Join(specs, ", "), usage))
			}
		}
		if parts != nil {
			lines = append(lines, fmt.Sprintf("`%s`: %s", origin, strings.Join(parts, "; ")))
		}
	}
	return strings.Join(lines, "<br>")
}
