//go:build long

package recorded

import (
	"encoding/xml"
	"net/http"
	"net/url"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"keyward/internal/services/network/ec2client"
)

// ec2Call is a request to EC2. Unlike the inputs of other services it is no type of the SDK, whose client for EC2 is larger than
// keyward. Members of answers have their names on the wire.
type ec2Call struct {
	action string
	form   string // such as "VpcId=vpc-1&DryRun=true"
}

// send returns the answer's members or an error.
func (e ec2Call) send(t *testing.T, config aws.Config) any {
	t.Helper()
	form, err := url.ParseQuery(e.form)
	if err != nil {
		t.Fatal(err)
	}
	in := ec2client.Parameters{}
	for name := range form {
		in[name] = form.Get(name)
	}
	watched := &watchedClient{HTTPClient: awshttp.NewBuildableClient()}
	config.HTTPClient = watched
	var out element
	if err := ec2client.New(config).Call(t.Context(), e.action, in, &out); err != nil {
		response := &smithyhttp.ResponseError{Response: &smithyhttp.Response{Response: watched.last}, Err: err}
		return &awshttp.ResponseError{ResponseError: response}
	}
	members, _ := out.value().(map[string]any)
	delete(members, "requestId")
	return members
}

// watchedClient keeps the last response.
type watchedClient struct {
	aws.HTTPClient
	last *http.Response
}

func (w *watchedClient) Do(r *http.Request) (response *http.Response, err error) {
	w.last, err = w.HTTPClient.Do(r)
	return w.last, err
}

type element struct {
	XMLName  xml.Name
	Text     string    `xml:",chardata"`
	Children []element `xml:",any"`
}

// value returns the element as encoding/json would: a list, an object or a text, which is also the value of an empty list.
func (e element) value() any {
	switch {
	case len(e.Children) == 0:
		return e.Text
	case e.Children[0].XMLName.Local == "item":
		var list []any
		for _, item := range e.Children {
			list = append(list, item.value())
		}
		return list
	default:
		object := map[string]any{}
		for _, child := range e.Children {
			object[child.XMLName.Local] = child.value()
		}
		return object
	}
}
