package cloudtrail_test

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"

	"keyward/internal/keywardtest/must"
	trail "keyward/internal/services/cloudtrail"
)

func TestIsLogging(t *testing.T) {
	w := newWorld(t)
	writer, other := w.Service, w.node("")

	want := func(when string, node *trail.Service, logging bool) {
		t.Helper()

		w.Service = node
		in := &cloudtrail.GetTrailStatusInput{Name: new(trail.TrailName)}
		out := must.Value(w.call("GetTrailStatus", in))(t).(*cloudtrail.GetTrailStatusOutput)
		if *out.IsLogging != logging {
			t.Errorf("%s: IsLogging is %t", when, *out.IsLogging)
		}
	}

	want("no node has written a file", other, false)
	want("the node has a directory", writer, true)

	w.keep("Encrypt", nil)
	w.deliver()
	w.now = w.now.Add(65 * time.Minute)
	want("another node's digest is due", other, true)

	w.now = w.now.Add(time.Hour)
	want("the other node has stopped", other, false)
}
