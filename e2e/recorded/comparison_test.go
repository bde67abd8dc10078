//go:build long

package recorded

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"

	"keyward/internal/keywardtest"
)

// clients has a constructor for each service, by the type of the inputs' package.
var clients = map[string]func(aws.Config) any{
	reflect.TypeFor[cloudhsmv2.Client]().PkgPath(): func(c aws.Config) any { return cloudhsmv2.NewFromConfig(c) },
	reflect.TypeFor[cloudtrail.Client]().PkgPath(): func(c aws.Config) any { return cloudtrail.NewFromConfig(c) },
	reflect.TypeFor[iam.Client]().PkgPath():        func(c aws.Config) any { return iam.NewFromConfig(c) },
	reflect.TypeFor[kms.Client]().PkgPath():        func(c aws.Config) any { return kms.NewFromConfig(c) },
	reflect.TypeFor[sts.Client]().PkgPath():        func(c aws.Config) any { return sts.NewFromConfig(c) },
}

// comparison sends requests and compares the answers with those recorded from AWS.
type comparison struct {
	*testing.T
	installation *keywardtest.Installation
	config       aws.Config
	rows         *[]row
	made         *[]string // IDs that differ in each run; the table shows "…"
}

// row is a compared answer. An empty reason means that keyward gives the recorded answer.
type row struct {
	operation, request, recorded string
	own, reason                  string
}

func newComparison(t *testing.T, i *keywardtest.Installation) *comparison {
	config := i.Config()
	config.APIOptions = append(config.APIOptions, sendInvalid)
	return &comparison{t, i, config, new([]row), new([]string)}
}

// sendInvalid removes the SDK's own check of required members, so that the server answers.
func sendInvalid(stack *middleware.Stack) error {
	_, _ = stack.Initialize.Remove("OperationInputValidation") // absent in operations without required members
	return nil
}

// in returns a comparison that calls another Region and adds to the same table.
func (c *comparison) in(region string) *comparison {
	other := *c
	other.config.Region = region
	return &other
}

// by returns a comparison with another caller that adds to the same table.
func (c *comparison) by(caller aws.CredentialsProvider) *comparison {
	other := *c
	other.config.Credentials = caller
	return &other
}

// same checks that keyward answers input as AWS does. request describes the input for the table.
//
// An error is written as "400 ValidationException: message", or without the colon if its message is empty. A success is the
// JSON object of all members. "…" stands for any text, also as the value of a member of any type.
func (c *comparison) same(request string, input any, recorded string) {
	c.Helper()
	c.check(request, input, row{recorded: recorded})
}

// differs checks that keyward gives its own answer, and has the reason.
func (c *comparison) differs(request string, input any, recorded, own, reason string) {
	c.Helper()
	c.check(request, input, row{recorded: recorded, own: own, reason: reason})
}

func (c *comparison) check(request string, input any, r row) {
	c.Helper()
	r.request, r.operation = request, operationOf(input)
	want := r.recorded
	if r.reason != "" {
		want = r.own
	}
	for _, id := range *c.made {
		r.recorded, r.own = strings.ReplaceAll(r.recorded, id, "…"), strings.ReplaceAll(r.own, id, "…")
	}
	*c.rows = append(*c.rows, r)
	if difference := differences(want, c.call(input)); difference != "" {
		c.Errorf("%s, %s: %s", r.operation, request, difference)
	}
}

func operationOf(input any) string {
	if e, ok := input.(ec2Call); ok {
		return e.action
	}
	return strings.TrimSuffix(reflect.TypeOf(input).Elem().Name(), "Input")
}

// must calls an operation that prepares other requests, and returns its output.
func (c *comparison) must(input any) any {
	c.Helper()
	answer := c.call(input)
	if err, failed := answer.(error); failed {
		c.Fatal(err)
	}
	return answer
}

// call calls the operation whose input it gets, and returns its output or error.
func (c *comparison) call(input any) any {
	c.Helper()
	if e, ok := input.(ec2Call); ok {
		return e.send(c.T, c.config)
	}
	client := reflect.ValueOf(clients[reflect.TypeOf(input).Elem().PkgPath()](c.config))
	method := client.MethodByName(operationOf(input))
	results := method.Call([]reflect.Value{reflect.ValueOf(context.Context(c.Context())), reflect.ValueOf(input)})
	if err, failed := results[1].Interface().(error); failed {
		return err
	}
	return results[0].Interface()
}

// differences describes how an output or error differs from want, the text of an answer. It returns "" if it does not.
func differences(want string, answer any) string {
	if err, failed := answer.(error); failed {
		if got := errorText(err); !fits(want, got) {
			return fmt.Sprintf("\n got %s\nwant %s", got, want)
		}
		return ""
	}
	got, plain := answer.(map[string]any)
	if !plain {
		got, _ = members(reflect.ValueOf(answer)).(map[string]any)
	}
	var object map[string]any
	if err := json.Unmarshal([]byte(want), &object); err != nil {
		return fmt.Sprintf("\n got %v\nwant %s", got, want)
	}
	return strings.Join(compareMembers("", object, got), "")
}

func errorText(err error) string {
	var api smithy.APIError
	var response *awshttp.ResponseError
	if !errors.As(err, &api) || !errors.As(err, &response) {
		return err.Error()
	}
	text := fmt.Sprint(response.HTTPStatusCode(), " ", api.ErrorCode())
	// The authorization ID at the end was not recorded.
	m, _, _ := strings.Cut(api.ErrorMessage(), ". Call the GetRequestAuthorizationDetails API")
	if m != "" && m != "UnknownError" { // the SDK's word for no message
		text += ": " + m
	}
	return text
}

// fits reports whether got is the text want, in which "…" stands for any text.
func fits(want, got string) bool {
	parts := strings.Split(want, "…")
	got, ok := strings.CutPrefix(got, parts[0])
	for i, part := range parts[1:] {
		if i == len(parts)-2 {
			return ok && strings.HasSuffix(got, part)
		}
		var found bool
		_, got, found = strings.Cut(got, part)
		ok = ok && found
	}
	return ok && got == ""
}
