package validation

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/resourcegroupstaggingapi"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	"github.com/google/go-cmp/cmp"
)

// free are the shapes without rules of their own: any value of their type is valid. Elements of the lists may have
// rules. AWS publishes no bounds for SourceArnType.
var free = []string{
	"Boolean", "BooleanType", "DateType", "DryRunModifierList", "EncryptionContextType", "GrantOperationList", "NullableBooleanType",
	"SourceArnType", "TagKeyList", "TagKeys", "TagList", "Tags",
	"allUsers", "booleanType", "clientIDListType", "entityListType", "policyDescriptorListType", "serviceName", "thumbprintListType",
	"ExcludeCompliantResources", "IncludeComplianceDetails", "ResourcesPerPage", "TagsPerPage",
}

// sdkMembers returns the paths of all members of an SDK input in the tables' notation. Structures are represented by
// their members, lists by themselves and their elements.
func sdkMembers(t reflect.Type, prefix string) (paths []string) {
	for i := range t.NumField() {
		f := t.Field(i)
		if !f.IsExported() {
			continue
		}
		path, inner := prefix+f.Name, f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Slice && inner != reflect.TypeFor[[]byte]() {
			paths = append(paths, path)
			path, inner = path+".N.member", inner.Elem()
		}
		if inner.Kind() == reflect.Struct && inner != reflect.TypeFor[time.Time]() {
			paths = append(paths, sdkMembers(inner, path+".")...)
			continue
		}
		paths = append(paths, path)
	}
	return paths
}

// ignored are members that no operation here uses. docs/reference/compatibility.md has the reasons.
var ignored = []string{
	"ContextProvider", "IdentityCenterInstanceArn", "MaxSigninSessionDuration", "ResetMaxSigninSessionDuration",
	"MinimumSessionTokenSize", "ProvidedContexts",
}

// TestEveryMemberOfTheSDKIsInTheTables finds members of new SDK versions that have no validation rule.
func TestEveryMemberOfTheSDKIsInTheTables(t *testing.T) {
	for service, client := range map[string]any{
		"kms": &kms.Client{}, "cloudhsm": &cloudhsmv2.Client{}, "iam": &iam.Client{}, "sts": &sts.Client{}, "tagging": &resourcegroupstaggingapi.Client{},
		"organizations": &organizations.Client{},
	} {
		table := services()[service]
		inputs(client, func(operation string, in any) {
			if table.inputs[operation] == nil {
				return // not served, or without members
			}
			known := map[string]string{}
			for _, m := range table.inputs[operation] {
				known[m.path] = m.shape
			}
			for _, path := range sdkMembers(reflect.TypeOf(in).Elem(), "") {
				member, _, _ := strings.Cut(path, ".")
				if slices.Contains(ignored, member) {
					continue
				}
				shape, ok := known[path]
				if !ok {
					t.Errorf("%s %s: no row for %s", service, operation, path)
				} else if s := table.shapes[shape]; s == nil && !slices.Contains(free, shape) {
					t.Errorf("%s %s: %s is a %s, which has no rule and is not free", service, operation, path, shape)
				}
			}
		})
	}
}

// offline fails if the SDK sends a request.
type offline struct{}

func (offline) Do(*http.Request) (*http.Response, error) {
	return nil, errors.New("a request was sent")
}

// TestRequiredMembersAreTheSDKs compares the tables with the members that the SDK itself reports as missing.
func TestRequiredMembersAreTheSDKs(t *testing.T) {
	client := reflect.ValueOf(kms.New(kms.Options{
		Region: "us-east-1", HTTPClient: offline{}, RetryMaxAttempts: 1, Credentials: aws.AnonymousCredentials{},
	}))
	inputs(&kms.Client{}, func(operation string, in any) {
		answers := client.MethodByName(operation).Call([]reflect.Value{reflect.ValueOf(context.Background()), reflect.ValueOf(in)})
		var missing smithy.InvalidParamsError
		var want []string
		if err, _ := answers[1].Interface().(error); errors.As(err, &missing) {
			for _, e := range missing.Errs() {
				field := e.(interface{ Field() string }).Field()
				want = append(want, field[strings.LastIndexByte(field, '.')+1:])
			}
		}
		var got []string
		for _, m := range services()["kms"].inputs[operation] {
			if m.required && !strings.Contains(m.path, ".") {
				got = append(got, m.path)
			}
		}
		sort.Strings(want)
		sort.Strings(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: the SDK requires other members (-), the tables (+):\n%s", operation, diff)
		}
	})
}

// TestEnumsAreTheSDKs compares the values of all enumerations in inputs.
func TestEnumsAreTheSDKs(t *testing.T) {
	inputs(&kms.Client{}, func(operation string, in any) {
		for _, m := range services()["kms"].inputs[operation] {
			name, inList := strings.CutSuffix(m.path, ".N.member")
			f, ok := reflect.TypeOf(in).Elem().FieldByName(name)
			if !ok {
				continue // in a structure
			}
			enum := f.Type
			if inList {
				enum = enum.Elem()
			}
			values := reflect.Zero(enum).MethodByName("Values")
			if !values.IsValid() {
				continue
			}
			var want []string
			for list, i := values.Call(nil)[0], 0; i < list.Len(); i++ {
				want = append(want, list.Index(i).String())
			}
			var got []string
			if s := services()["kms"].shapes[m.shape]; s != nil {
				got = slices.Clone(s.enum)
			}
			sort.Strings(want)
			sort.Strings(got)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s: %s (%s) has other values in the SDK (-) than in the tables (+):\n%s", operation, m.path, m.shape, diff)
			}
		}
	})
}
