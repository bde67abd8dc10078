package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	cttypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	api "github.com/aws/aws-sdk-go-v2/service/resourcegroupstaggingapi"
	tagtypes "github.com/aws/aws-sdk-go-v2/service/resourcegroupstaggingapi/types"
	"github.com/aws/smithy-go"

	"keyward/internal/services/cloudhsm"
)

// TestGetResources uses a Region for each part, because resources of other Regions are not found.
func TestGetResources(t *testing.T) {
	g := newGate(t)
	config := g.config(g.accessKeyID, string(g.secretKey.Expose()), "")
	for region, test := range map[string]func(*testing.T, *gate, aws.Config){
		"us-east-1": findResources, "us-west-1": countTags, "us-west-2": refuseGetResources, "eu-west-1": permitGetResources,
	} {
		config.Region = region
		t.Run(region, func(t *testing.T) { test(t, g, config) })
	}
}

// findResources finds a cluster and keys by their tags and types.
func findResources(t *testing.T, g *gate, config aws.Config) {
	client := api.NewFromConfig(config)
	name := map[string]string{"cluster": g.taggedCluster()}
	for label, tags := range map[string]string{"both": "team=shop stage=test", "shop": "team=shop", "bank": "team=bank", "empty": "team="} {
		name[label] = taggedKey(t, config, tags)
	}
	for _, c := range []struct{ types, filters, want string }{
		{"", "", "bank both cluster empty shop"},
		{"kms:key", "", "bank both empty shop"},
		{"kms", "team=shop", "both shop"},
		{"kms cloudhsm", "team=shop", "both cluster shop"},
		{"cloudhsm:cluster", "", "cluster"},
		{"kms:alias", "", ""},
		{"s3:bucket", "", ""},
		{"", "team=shop,bank", "bank both cluster shop"},
		{"", "team=shop stage", "both"},
		{"", "stage", "both"},
		{"", "stage=live", ""},
		{"", "TEAM", ""},
		{"", "team=", "empty"},
	} {
		in := &api.GetResourcesInput{ResourceTypeFilters: strings.Fields(c.types), TagFilters: filters(c.filters)}
		if got := found(t, client, in, name); got != c.want {
			t.Errorf("types %q, filters %q: %q, want %q", c.types, c.filters, got, c.want)
		}
	}
	in := &api.GetResourcesInput{ResourceARNList: []string{name["cluster"], name["bank"], *g.sym.arn, "arn:aws:s3:::bucket"}}
	if got := found(t, client, in, name); got != "bank cluster" {
		t.Errorf("by ARN: %q", got)
	}
	other := api.NewFromConfig(g.strangers)
	if got := found(t, other, &api.GetResourcesInput{}, name); got != "" {
		t.Errorf("another account finds %q", got)
	}
}

// filters parses tag filters such as "team=shop,bank stage".
func filters(text string) (all []tagtypes.TagFilter) {
	for _, f := range strings.Fields(text) {
		key, values, ok := strings.Cut(f, "=")
		filter := tagtypes.TagFilter{Key: &key}
		if ok {
			filter.Values = strings.Split(values, ",")
		}
		all = append(all, filter)
	}
	return all
}

// found returns the names of the resources in an answer, in alphabetical order.
func found(t *testing.T, client *api.Client, in *api.GetResourcesInput, names map[string]string) string {
	t.Helper()
	out, err := client.GetResources(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, r := range out.ResourceTagMappingList {
		for name, arn := range names {
			if arn == *r.ResourceARN {
				all = append(all, name)
			}
		}
	}
	if len(all) != len(out.ResourceTagMappingList) {
		t.Errorf("%d unknown resources", len(out.ResourceTagMappingList)-len(all))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// taggedKey creates a key with tags such as "team=shop stage=test".
func taggedKey(t *testing.T, c aws.Config, tags string) (arn string) {
	t.Helper()
	in := &kms.CreateKeyInput{}
	for _, tag := range strings.Fields(tags) {
		key, value, _ := strings.Cut(tag, "=")
		in.Tags = append(in.Tags, kmstypes.Tag{TagKey: &key, TagValue: &value})
	}
	made, err := kms.NewFromConfig(c).CreateKey(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	return *made.KeyMetadata.Arn
}

// taggedCluster stores the record of a cluster.
func (g *gate) taggedCluster() (arn string) {
	g.Helper()
	c := &cloudhsm.Cluster{
		Scope: g.data.Home, ID: "cluster-2222222222a", Version: 1, State: types.ClusterStateUninitialized,
		Tags: []types.Tag{{Key: aws.String("team"), Value: aws.String("shop")}},
	}
	g.must(g.data.DB.CloudHSM().Change(g.Context(), nil, func(tx cloudhsm.Tx) error { return tx.Insert(c) }))
	return c.ARN()
}

// countTags creates keys with 40 tags each, of which two fit on a page of 100 tags.
func countTags(t *testing.T, g *gate, config aws.Config) {
	var tags strings.Builder
	for n := range 40 {
		fmt.Fprintf(&tags, "t%d=x ", n)
	}
	for range 3 {
		taggedKey(t, config, tags.String())
	}
	client := api.NewFromConfig(config)
	in := &api.GetResourcesInput{TagsPerPage: aws.Int32(100)}
	for _, want := range []int{2, 1} {
		page, err := client.GetResources(t.Context(), in)
		g.must(err)
		if got := len(page.ResourceTagMappingList); got != want {
			t.Errorf("%d keys, want %d", got, want)
		}
		in.PaginationToken = page.PaginationToken
	}
	if *in.PaginationToken != "" {
		t.Error("the last page has a token")
	}
}

// refuseGetResources compares errors with AWS's.
func refuseGetResources(t *testing.T, g *gate, config aws.Config) {
	client, key := api.NewFromConfig(config), taggedKey(t, config, "a=b")
	first, err := client.GetResources(t.Context(), &api.GetResourcesInput{ResourcesPerPage: aws.Int32(1)})
	g.must(err)
	token := *first.PaginationToken
	for _, c := range []struct {
		in      api.GetResourcesInput
		message string
	}{
		{api.GetResourcesInput{ResourcesPerPage: aws.Int32(0)}, "ResourcesPerPage is not in the valid range of 1 and 100"},
		{api.GetResourcesInput{TagsPerPage: aws.Int32(501)}, "TagsPerPage is not in the valid range of 100 and 500"},
		{api.GetResourcesInput{ResourceARNList: []string{key}, ResourceTypeFilters: []string{"kms"}}, "Filters is not allowed when providing a resource list."},
		{api.GetResourcesInput{ResourceARNList: []string{key}, PaginationToken: &token}, "Filters is not allowed when providing a resource list."},
		{api.GetResourcesInput{ResourceARNList: []string{key, key}}, key + " is a duplicate, please input unique resources."},
		{api.GetResourcesInput{ResourceARNList: []string{"key"}}, "key is not a valid AmazonResourceName (ARN)"},
		{api.GetResourcesInput{ResourceTypeFilters: []string{"kms", "kms"}}, "kms is a duplicate, please input unique resources."},
		{api.GetResourcesInput{ExcludeCompliantResources: aws.Bool(true)}, "You must specify the IncludeComplianceDetails parameter and set it to true."},
		{api.GetResourcesInput{PaginationToken: aws.String("made up")}, "Pagination token is invalid=made up"},
		{api.GetResourcesInput{PaginationToken: &token, TagFilters: filters("a")}, "Pagination token is invalid=" + token},
		{api.GetResourcesInput{TagFilters: []tagtypes.TagFilter{{}}}, "An element of TagFilters is missing required field Key"},
	} {
		_, err := client.GetResources(t.Context(), &c.in)
		if e := (smithy.APIError)(nil); !errors.As(err, &e) || e.ErrorCode() != "InvalidParameterException" || e.ErrorMessage() != c.message {
			t.Errorf("%v\nwant %s", err, c.message)
		}
	}
	_, err = client.GetResources(t.Context(), &api.GetResourcesInput{TagFilters: make([]tagtypes.TagFilter, 51)})
	refused(t, err, "ValidationException", "1 validation error detected: Value at 'tagFilters' failed to satisfy constraint: Member must have length")
}

// permitGetResources checks the error without tag:GetResources, that the permission shows tags of keys whose policy does
// not name the caller, and the event.
func permitGetResources(t *testing.T, g *gate, config aws.Config) {
	directory, name := iam.NewFromConfig(config), map[string]string{"key": taggedKey(t, config, "team=shop")}
	made, err := directory.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: aws.String("nobody")})
	g.must(err)
	config.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
	client, in := api.NewFromConfig(config), &api.GetResourcesInput{ResourceTypeFilters: []string{"kms:key"}, TagFilters: filters("team=shop")}
	_, err = client.GetResources(t.Context(), in)
	refused(t, err, "AccessDeniedException", "User: "+g.grantee+" is not authorized to perform: tag:GetResources because no identity-based policy allows the tag:GetResources action")
	_, err = directory.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{
		UserName: aws.String("nobody"), PolicyName: aws.String("p"),
		PolicyDocument: aws.String(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":["tag:GetResources","cloudtrail:LookupEvents"],"Resource":"*"}}`),
	})
	g.must(err)
	if got := found(t, client, in, name); got != "key" {
		t.Errorf("found %q", got)
	}
	events, err := cloudtrail.NewFromConfig(config).LookupEvents(t.Context(), &cloudtrail.LookupEventsInput{})
	g.must(err)
	const want = `"requestParameters":{"tagFilters":[{"key":"team","values":["shop"]}],"resourceTypeFilters":["kms:key"]},"responseElements":null`
	i := slices.IndexFunc(events.Events, func(e cttypes.Event) bool { return *e.EventName == "GetResources" })
	if e := events.Events[i]; *e.EventSource != "tagging.amazonaws.com" || !strings.Contains(*e.CloudTrailEvent, want) {
		t.Errorf("the event is %s", *e.CloudTrailEvent)
	}
}
