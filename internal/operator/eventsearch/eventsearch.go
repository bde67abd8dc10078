// Package eventsearch resolves the names that people type into the console's event history. The audit
// log indexes exact values, so a search first finds out which values a name can stand for.
package eventsearch

import (
	"context"
	"path"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/base/arn"
	"keyward/internal/services/cloudtrail"
)

// Names knows the names of an account. Its methods return "" or false for an unknown name.
type Names interface {
	// Operation returns the exact spelling of an API operation.
	Operation(name string) string
	// User returns the exact spelling of an IAM user's name.
	User(ctx context.Context, name string) (string, error)
	// IsRole reports whether a role has or had the name.
	IsRole(ctx context.Context, name string) (bool, error)
	// Key returns the ID of an alias's key.
	Key(ctx context.Context, alias string) (string, error)
}

const (
	eventName    = types.LookupAttributeKeyEventName
	userName     = types.LookupAttributeKeyUsername
	resourceName = types.LookupAttributeKeyResourceName
)

// Resolve replaces the filter's attributes that can stand for other values with these alternatives.
func Resolve(ctx context.Context, names Names, f *cloudtrail.Filter) error {
	var exact []types.LookupAttribute
	for _, a := range f.Attributes {
		conditions, err := resolve(ctx, names, f.Scope.Account, a)
		if err != nil {
			return err
		}

		if conditions == nil {
			exact = append(exact, a)
		}
		f.AnyOf = append(f.AnyOf, conditions...)
	}

	f.Attributes = exact
	return nil
}

// conditions have the form of cloudtrail.Filter.AnyOf. Nil means that an attribute is exact.
type conditions = [][]types.LookupAttribute

func is(key types.LookupAttributeKey, value string) types.LookupAttribute {
	return types.LookupAttribute{AttributeKey: key, AttributeValue: &value}
}

// resolvable matches names and ARNs. The audit log validates all other values.
var resolvable = regexp.MustCompile(`^[\w+=,.@:/-]{1,700}$`)

func resolve(ctx context.Context, names Names, account string, a types.LookupAttribute) (conditions, error) {
	switch value := aws.ToString(a.AttributeValue); {
	case !resolvable.MatchString(value):
		return nil, nil
	case a.AttributeKey == eventName:
		return event(names, value), nil
	case a.AttributeKey == resourceName:
		return resource(ctx, names, account, value)
	case a.AttributeKey == userName && strings.ContainsAny(value, ":/"):
		return qualifiedCaller(account, value), nil
	case a.AttributeKey == userName:
		return caller(ctx, names, value)
	default:
		return nil, nil
	}
}

// camelCase matches event names that are probably spelled exactly, and so can use the index.
var camelCase = regexp.MustCompile(`^([A-Z][a-z]+){2,}$`)

// event ignores case. Besides operations, there are changes that keyward makes by itself, such as DeleteKey.
func event(names Names, name string) conditions {
	if exact := names.Operation(name); exact != "" {
		return conditions{{is(eventName, exact)}}
	}
	if camelCase.MatchString(name) {
		return nil
	}
	return conditions{{is(eventName, name), is(cloudtrail.KeyChangeName, name)}}
}

// iamResource matches the end of an IAM ARN, which is what the event history shows.
var iamResource = regexp.MustCompile(`^(user|role|group|policy)/.`)

// resource adds the alias of a name. An application's user often has the same name as its key.
func resource(ctx context.Context, names Names, account, name string) (conditions, error) {
	if strings.HasPrefix(name, "alias/") || strings.Contains(name, ":") {
		return nil, nil
	}
	alias := "alias/" + name
	alternatives := []types.LookupAttribute{is(resourceName, name), is(resourceName, alias)}
	if iamResource.MatchString(name) {
		alternatives[0] = is(resourceName, arn.IAM(account, name))
	}

	id, err := names.Key(ctx, alias)
	if id != "" {
		alternatives[1] = is(resourceName, id)
	}
	return conditions{alternatives}, err
}

// caller matches the sessions, the user and the role with a name.
func caller(ctx context.Context, names Names, name string) (conditions, error) {
	alternatives := []types.LookupAttribute{is(userName, name)}

	user, err := names.User(ctx, name)
	if err != nil {
		return nil, err
	}
	if user != "" && user != name {
		alternatives = append(alternatives, is(userName, user))
	}

	isRole, err := names.IsRole(ctx, name)
	if isRole {
		alternatives = append(alternatives, is(cloudtrail.KeyRoleName, name))
	}
	return conditions{alternatives}, err
}

// qualifiedCaller reads ROLE/SESSION, or the ARN of a principal in the account.
func qualifiedCaller(account, text string) conditions {
	kind, name := "assumed-role", text
	if a, err := arn.Parse(text); err == nil {
		if a.Account != account {
			return nil // its events do not have its name
		}
		kind, name, _ = strings.Cut(a.Resource, "/")
	}

	switch role, session, _ := strings.Cut(name, "/"); {
	case kind == "root":
		return conditions{{is(userName, "root")}}
	case kind == "user":
		return conditions{{is(userName, path.Base(name))}}
	case kind == "role":
		return conditions{{is(cloudtrail.KeyRoleName, path.Base(name))}}
	case kind == "assumed-role" && role != "" && session != "":
		return conditions{{is(cloudtrail.KeyRoleName, role)}, {is(userName, session)}}
	default:
		return nil
	}
}
