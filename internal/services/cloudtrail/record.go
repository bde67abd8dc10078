package cloudtrail

import (
	"bytes"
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
	principal, errorCode                                   string // for KeyUse
	subject                                                []byte // describes the changed resource; valid until the next record is read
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

// recordReader reads the facts of records. Successive records often have the same caller and key, so it decodes only what differs.
type recordReader struct {
	decoder                        jsontext.Decoder
	caller                         decoded[userIdentity]
	resources                      decoded[[]resource]
	source, event, account, region decoded[string]
	subject                        []byte
}

// decoded is a value with its JSON.
type decoded[T any] struct {
	json  []byte
	value T
}

func (d *decoded[T]) read(text []byte) error {
	if bytes.Equal(d.json, text) {
		return nil
	}
	var value T
	if err := json.Unmarshal(text, &value, jsontext.AllowDuplicateNames(true)); err != nil {
		return err
	}
	*d = decoded[T]{bytes.Clone(text), value}
	return nil
}

func (r *recordReader) read(record []byte) (f facts, err error) {
	d := &r.decoder
	r.subject = r.subject[:0]
	// Maps from callers can contain a name twice.
	d.Reset(bytes.NewBuffer(record), jsontext.AllowDuplicateNames(true))
	if _, err = d.ReadToken(); err == nil {
		for err == nil && d.PeekKind() == '"' {
			err = r.readMember(&f)
		}
	}
	if err == nil {
		_, err = d.ReadToken()
	}
	if err == nil && d.InputOffset() != int64(len(record)) {
		err = fmt.Errorf("%d bytes follow", int64(len(record))-d.InputOffset())
	}
	if err != nil {
		return f, fmt.Errorf("cloudtrail: reading a record: %w", err)
	}
	f.subject = r.subject
	return f, nil
}

func (r *recordReader) readMember(f *facts) error {
	name, err := r.decoder.ReadToken()
	if err != nil {
		return err
	}
	member := name.String()
	value, err := r.decoder.ReadValue()
	if err != nil {
		return err
	}
	switch member {
	case "userIdentity":
		err = r.caller.read(value)
		f.userName, f.accessKeyID, f.principal = r.caller.value.name(), r.caller.value.AccessKeyID, r.caller.value.principal()
	case "eventSource":
		err = r.source.read(value)
		f.eventSource = r.source.value
	case "eventName":
		err = r.event.read(value)
		f.eventName = r.event.value
	case "awsRegion":
		err = r.region.read(value)
		f.scope.Region = r.region.value
	case "recipientAccountId":
		err = r.account.read(value)
		f.scope.Account = r.account.value
	case "errorCode":
		err = json.Unmarshal(value, &f.errorCode)
	case "eventID":
		err = json.Unmarshal(value, &f.eventID)
	case "readOnly":
		f.readOnly = value.Kind() == 't'
	case "requestParameters", "responseElements", "additionalEventData", "serviceEventDetails":
		r.subject = append(r.subject, value...)
	case "resources":
		r.subject = append(r.subject, value...)
		err = r.resources.read(value)
		f.resources = r.resources.value
	}
	return err
}
