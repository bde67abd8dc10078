package cloudtrail

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"keyward/internal/base/arn"
)

// facts are the properties of a record that searches need.
type facts struct {
	scope                                                  arn.Scope // the account and Region of the trail
	eventID, eventName, eventSource, userName, accessKeyID string
	readOnly                                               bool
	resources                                              []resource
	targets                                                []target // of a change
	principal, errorCode                                   string   // for KeyUse
	subject                                                []byte   // describes the changed resource; valid until the next record is read
}

type resource struct {
	Type string `json:"type"`
	ARN  string `json:"ARN"`
}

// sameTerms reports whether two records of one trail have the same terms. The event ID does not matter, because it has none.
func (f *facts) sameTerms(g *facts) bool {
	return f.eventName == g.eventName && f.eventSource == g.eventSource && f.userName == g.userName &&
		f.accessKeyID == g.accessKeyID && f.readOnly == g.readOnly && slices.Equal(f.resources, g.resources)
}

// userIdentity has the members of CloudTrail's element for the caller that searches need.
type userIdentity struct {
	Type        string `json:"type"`
	ARN         string `json:"arn"`
	AccessKeyID string `json:"accessKeyId"`
	UserName    string `json:"userName"`
	AccountID   string `json:"accountId"`
	Session     struct {
		Issuer struct {
			ARN string `json:"arn"`
		} `json:"sessionIssuer"`
	} `json:"sessionContext"`
}

// principal returns KeyUse.Principal. Other accounts see only the account of a caller.
func (u *userIdentity) principal() string {
	if u.ARN == "" {
		return arn.IAM(u.AccountID, "root")
	}
	return cmp.Or(u.Session.Issuer.ARN, u.ARN)
}

// name returns LookupEvents' Username: the user's name, the session name of an assumed role, or "root".
func (u *userIdentity) name() string {
	switch u.Type {
	case "Root":
		return "root"
	case "AssumedRole":
		return u.ARN[strings.LastIndexByte(u.ARN, '/')+1:]
	default:
		return u.UserName
	}
}

// recordReader reads the facts of records. Records often have the same callers and keys, so it decodes each of these once.
type recordReader struct {
	splitter  splitter
	callers   decoded[userIdentity]
	resources decoded[[]resource]
	names     decoded[string]
	subject   []byte
}

// maxDecoded limits the memory of a decoded. Among more values than this, few repeat in a transaction.
const maxDecoded = 10_000

// decoded has values by their JSON.
type decoded[T any] map[string]T

func (d *decoded[T]) read(text []byte) (T, error) {
	if value, ok := (*d)[string(text)]; ok {
		return value, nil
	}
	var value T
	if err := json.Unmarshal(text, &value, jsontext.AllowDuplicateNames(true)); err != nil {
		return value, err
	}
	if *d == nil {
		*d = decoded[T]{}
	}
	if len(*d) >= maxDecoded {
		return value, nil
	}
	(*d)[string(text)] = value
	return value, nil
}

// read returns the facts of a record, which must not change while r is in use.
func (r *recordReader) read(record []byte) (f facts, err error) {
	r.subject = r.subject[:0]
	members, err := r.splitter.split(record)
	for i := 0; err == nil && i < len(members); i++ {
		err = r.readMember(&f, members[i].name, members[i].value)
	}
	if err != nil {
		return f, fmt.Errorf("cloudtrail: reading a record: %w", err)
	}
	if f.subject = r.subject; !f.readOnly {
		f.targets = targetsOf(&f)
	}
	return f, nil
}

func (r *recordReader) readMember(f *facts, name, value []byte) (err error) {
	switch string(name) {
	case "userIdentity":
		var caller userIdentity
		caller, err = r.callers.read(value)
		f.userName, f.accessKeyID, f.principal = caller.name(), caller.AccessKeyID, caller.principal()
	case "eventSource":
		f.eventSource, err = r.names.read(value)
	case "eventName":
		f.eventName, err = r.names.read(value)
	case "awsRegion":
		f.scope.Region, err = r.names.read(value)
	case "recipientAccountId":
		f.scope.Account, err = r.names.read(value)
	case "errorCode":
		f.errorCode, err = r.names.read(value)
	case "eventID":
		value, err = unquote(value)
		f.eventID = string(value)
	case "readOnly":
		f.readOnly = string(value) == "true"
	case "requestParameters", "responseElements", "additionalEventData", "serviceEventDetails":
		r.subject = append(r.subject, value...)
	case "resources":
		r.subject = append(r.subject, value...)
		f.resources, err = r.resources.read(value)
	}
	return err
}
