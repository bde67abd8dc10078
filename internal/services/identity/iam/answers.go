package iam

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// page is the part of a list in one answer.
type page[T any] struct {
	items     []T
	truncated bool
	marker    *string
}

const defaultItems = 100

// paged returns the page after the marker. all is sorted by key. A marker is the encoded key of the previous page's
// last item.
func paged[T any](all []T, marker *string, most *int32, key func(T) string) (p page[T], err error) {
	if marker != nil {
		after, err := base64.RawURLEncoding.DecodeString(*marker)
		if err != nil {
			return p, ValidationError("Invalid Marker.")
		}
		for len(all) > 0 && key(all[0]) <= string(after) {
			all = all[1:]
		}
	}
	p.items = all
	if n := int(cmp.Or(aws.ToInt32(most), defaultItems)); len(all) > n {
		p.items, p.truncated = all[:n], true
		p.marker = aws.String(base64.RawURLEncoding.EncodeToString([]byte(key(all[n-1]))))
	}
	return p, nil
}

// wholeSeconds truncates a time to seconds, as IAM does.
func wholeSeconds(t time.Time) *time.Time { return aws.Time(t.Truncate(time.Second)) }

// encoded returns a policy document with URL encoding, as IAM does.
func encoded(document string) *string {
	return aws.String(strings.ReplaceAll(url.QueryEscape(document), "+", "%20"))
}
