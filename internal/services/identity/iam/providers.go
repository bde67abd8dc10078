package iam

import (
	"context"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oidc"
)

func (s credentials) providerRows() []operation.Row {
	return []operation.Row{
		onName(operation.Write("CreateOpenIDConnectProvider", s.createProvider, "Url", "ClientIDList", "ThumbprintList", "Tags"), "Url",
			func(account, address string) string {
				return arn.IAM(account, "oidc-provider/"+identity.WithoutScheme(address))
			}),
		s.onProvider(operation.Read("GetOpenIDConnectProvider", s.getProvider, "OpenIDConnectProviderArn")),
		operation.Read("ListOpenIDConnectProviders", s.listProviders),
		s.onProvider(operation.Write("DeleteOpenIDConnectProvider", s.deleteProvider, "OpenIDConnectProviderArn")),
		s.onProvider(operation.Write("AddClientIDToOpenIDConnectProvider", s.addClient, "OpenIDConnectProviderArn", "ClientID")),
		s.onProvider(operation.Write("RemoveClientIDFromOpenIDConnectProvider", s.removeClient, "OpenIDConnectProviderArn", "ClientID")),
		s.onProvider(operation.Write("UpdateOpenIDConnectProviderThumbprint", s.updateThumbprints, "OpenIDConnectProviderArn", "ThumbprintList")),
		s.onProvider(operation.Write("TagOpenIDConnectProvider", s.tagProvider, "OpenIDConnectProviderArn", "Tags")),
		s.onProvider(operation.Write("UntagOpenIDConnectProvider", s.untagProvider, "OpenIDConnectProviderArn", "TagKeys")),
		s.onProvider(operation.Read("ListOpenIDConnectProviderTags", s.listProviderTags, "OpenIDConnectProviderArn", "Marker", "MaxItems")),
	}
}

const (
	maxProviders   = 100 // of an account
	maxClientIDs   = 100
	maxThumbprints = 5
)

// onProvider makes the row need permission for the provider that the input names.
func (s credentials) onProvider(row operation.Row) operation.Row {
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		keys := requestKeys(in)
		name := member(in, "OpenIDConnectProviderArn")
		p, err := providerByARN(ctx, s, c.Scope.Account, name)
		if err != nil && !isMissing(err) {
			return nil, err
		}
		if err == nil {
			AddResourceTags(keys, p.Tags)
		}
		return []operation.Resource{{ARN: name, Keys: keys}}, nil
	})
}

func (s credentials) createProvider(ctx context.Context, c *operation.Call, in *iam.CreateOpenIDConnectProviderInput) (*iam.CreateOpenIDConnectProviderOutput, error) {
	if err := oidc.CheckIssuer(*in.Url); err != nil {
		if strings.HasPrefix(*in.Url, "http://") {
			return nil, invalidInput("") // as IAM answers
		}
		return nil, ValidationError("Invalid Open ID Connect Provider URL")
	}
	tags, err := ParseTags(in.Tags, exactCase)
	if err != nil {
		return nil, err
	}
	p := &identity.Provider{
		Account: c.Scope.Account, URL: identity.WithoutScheme(*in.Url), Clients: in.ClientIDList, Thumbprints: in.ThumbprintList,
		Created: s.Now(), Tags: tags, Plain: strings.HasPrefix(*in.Url, "http://"), Confined: !s.IsFirstAccount(c.Scope.Account),
	}
	if err := checkProviderLists(p); err != nil {
		return nil, err
	}
	c.Event.Response.Add("openIDConnectProviderArn", p.ARN())
	err = s.Change(ctx, c.Event, func(tx identity.Tx) error {
		if err := InsertProvider(ctx, tx, p); !errors.Is(err, fault.ErrExists) {
			return err
		}
		return alreadyExists("Provider with url %s already exists.", *in.Url)
	})
	return &iam.CreateOpenIDConnectProviderOutput{OpenIDConnectProviderArn: aws.String(p.ARN()), Tags: optionalTags(p.Tags)}, err
}

// InsertProvider stores a new provider within the account's quota.
func InsertProvider(ctx context.Context, tx identity.Tx, p *identity.Provider) error {
	all, err := tx.Providers(ctx, p.Account)
	switch {
	case err != nil:
		return err
	case len(all) >= maxProviders:
		return overQuota("OpenIdConnectProvidersPerAccount", maxProviders)
	default:
		return tx.InsertProvider(p)
	}
}

// AddClient adds an audience to a provider within its quota.
func AddClient(p *identity.Provider, id string) error {
	if !slices.Contains(p.Clients, id) {
		p.Clients = append(p.Clients, id)
	}
	return checkProviderLists(p)
}

func checkProviderLists(p *identity.Provider) error {
	switch {
	case len(p.Clients) > maxClientIDs:
		return overQuota("ClientIdsPerOpenIdConnectProvider", maxClientIDs)
	case len(p.Thumbprints) > maxThumbprints:
		return invalidInput("Thumbprint list must contain fewer than %d entries.", maxThumbprints) // AWS's text, although it accepts this many
	default:
		return nil
	}
}

// providerByARN returns a provider of the account, or fault.ErrNotFound.
func providerByARN(ctx context.Context, r identity.Reader, account, name string) (*identity.Provider, error) {
	a, err := arn.Parse(name)
	address, ok := strings.CutPrefix(a.Resource, "oidc-provider/")
	if err != nil || !ok || a.Service != "iam" || a.Account != account {
		return nil, fault.ErrNotFound
	}
	if strings.ContainsRune(address, utf8.RuneError) { // also matches invalid UTF-8
		return providerWithInvalidURL(ctx, r, account, address)
	}
	return r.Provider(ctx, account, address)
}

// providerWithInvalidURL finds a provider whose URL is not valid UTF-8, which earlier releases stored
// in SQLite. It accepts the original bytes, and the listed form with U+FFFD for each invalid byte.
func providerWithInvalidURL(ctx context.Context, r identity.Reader, account, url string) (*identity.Provider, error) {
	all, err := r.Providers(ctx, account)
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(all, func(p *identity.Provider) bool { return p.URL == url })
	if i < 0 {
		i = slices.IndexFunc(all, func(p *identity.Provider) bool { return string([]rune(p.URL)) == url })
	}
	if i < 0 {
		return nil, fault.ErrNotFound
	}
	return all[i], nil
}

func provider(ctx context.Context, r identity.Reader, c *operation.Call, name string) (*identity.Provider, error) {
	p, err := providerByARN(ctx, r, c.Scope.Account, name)
	if isMissing(err) {
		return nil, noSuchEntity("OpenIDConnect Provider not found for arn %s", name)
	}
	return p, err
}

func (s credentials) getProvider(ctx context.Context, c *operation.Call, in *iam.GetOpenIDConnectProviderInput) (*iam.GetOpenIDConnectProviderOutput, error) {
	p, err := provider(ctx, s, c, *in.OpenIDConnectProviderArn)
	if err != nil {
		return nil, err
	}
	return &iam.GetOpenIDConnectProviderOutput{
		Url: aws.String(p.URL), ClientIDList: append([]string{}, p.Clients...), ThumbprintList: append([]string{}, p.Thumbprints...),
		CreateDate: wholeSeconds(p.Created), Tags: operation.Each(p.Tags, renderTag),
	}, nil
}

func (s credentials) listProviders(ctx context.Context, c *operation.Call, _ *iam.ListOpenIDConnectProvidersInput) (*iam.ListOpenIDConnectProvidersOutput, error) {
	all, err := s.Providers(ctx, c.Scope.Account)
	return &iam.ListOpenIDConnectProvidersOutput{
		OpenIDConnectProviderList: operation.Each(all, func(p *identity.Provider) types.OpenIDConnectProviderListEntry {
			return types.OpenIDConnectProviderListEntry{Arn: aws.String(p.ARN())}
		}),
	}, err
}

func (s credentials) deleteProvider(ctx context.Context, c *operation.Call, in *iam.DeleteOpenIDConnectProviderInput) (*operation.Void, error) {
	return nil, s.Change(ctx, c.Event, func(tx identity.Tx) error {
		p, err := providerByARN(ctx, tx, c.Scope.Account, *in.OpenIDConnectProviderArn)
		if isMissing(err) {
			return noSuchEntity("OpenId connect Provider %s cannot be found.", *in.OpenIDConnectProviderArn)
		}
		if err != nil {
			return err
		}
		return tx.DeleteProvider(p)
	})
}

func (s credentials) updateProvider(ctx context.Context, c *operation.Call, name *string, fn func(*identity.Provider) error) error {
	return s.Change(ctx, c.Event, func(tx identity.Tx) error {
		p, err := provider(ctx, tx, c, *name)
		if err != nil {
			return err
		}
		if err := fn(p); err != nil {
			return err
		}
		return tx.UpdateProvider(p)
	})
}

func (s credentials) addClient(ctx context.Context, c *operation.Call, in *iam.AddClientIDToOpenIDConnectProviderInput) (*operation.Void, error) {
	return nil, s.updateProvider(ctx, c, in.OpenIDConnectProviderArn, func(p *identity.Provider) error { return AddClient(p, *in.ClientID) })
}

func (s credentials) removeClient(ctx context.Context, c *operation.Call, in *iam.RemoveClientIDFromOpenIDConnectProviderInput) (*operation.Void, error) {
	return nil, s.updateProvider(ctx, c, in.OpenIDConnectProviderArn, func(p *identity.Provider) error {
		p.Clients = slices.DeleteFunc(p.Clients, func(id string) bool { return id == *in.ClientID })
		return nil
	})
}

func (s credentials) updateThumbprints(ctx context.Context, c *operation.Call, in *iam.UpdateOpenIDConnectProviderThumbprintInput) (*operation.Void, error) {
	return nil, s.updateProvider(ctx, c, in.OpenIDConnectProviderArn, func(p *identity.Provider) error {
		p.Thumbprints = in.ThumbprintList
		return checkProviderLists(p)
	})
}

func (s credentials) tagProvider(ctx context.Context, c *operation.Call, in *iam.TagOpenIDConnectProviderInput) (*operation.Void, error) {
	return nil, s.updateProvider(ctx, c, in.OpenIDConnectProviderArn, func(p *identity.Provider) (err error) {
		p.Tags, err = merge(p.Tags, in.Tags, exactCase)
		return err
	})
}

func (s credentials) untagProvider(ctx context.Context, c *operation.Call, in *iam.UntagOpenIDConnectProviderInput) (*operation.Void, error) {
	return nil, s.updateProvider(ctx, c, in.OpenIDConnectProviderArn, func(p *identity.Provider) error {
		p.Tags = without(p.Tags, in.TagKeys, exactCase)
		return nil
	})
}

func (s credentials) listProviderTags(ctx context.Context, c *operation.Call, in *iam.ListOpenIDConnectProviderTagsInput) (*iam.ListOpenIDConnectProviderTagsOutput, error) {
	p, err := provider(ctx, s, c, *in.OpenIDConnectProviderArn)
	if err != nil {
		return nil, err
	}
	tags, err := tagPage(p.Tags, in.Marker, in.MaxItems)
	return &iam.ListOpenIDConnectProviderTagsOutput{Tags: tags.items, IsTruncated: tags.truncated, Marker: tags.marker}, err
}
