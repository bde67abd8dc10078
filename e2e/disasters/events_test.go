//go:build long

package disasters

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
)

var repairsTrail = regexp.MustCompile(`keyward admin trail repair --.*`)

// flipEvent flips a bit in a batch of events before the nodes have packed it. The operator reads the output of the nightly backup.
func (r *run) flipEvent() {
	r.until("a batch that waits to be packed", func() error {
		_, _ = r.paste("keyward admin hsm-hosts") // for its event
		_, err := r.paste(fmt.Sprintf(postgresTools+`psql --command 'UPDATE audit_batch SET events = set_bit(events, 400, 1 - get_bit(events, 400))
			WHERE seq = (SELECT max(seq) FROM audit_batch)' '%s' | grep 'UPDATE 1'`, r.Database))
		if err == nil && r.lookUp() == nil { // another node had read it before
			return errors.New("it was packed")
		}
		return err
	})
	out, _ := r.follow(fmt.Sprintf(`keyward admin backup --database "$DATABASE" --seal-key "$SEAL_KEY" --to '%s'`, r.TempDir()))
	if repair := repairsTrail.FindString(out); repair != "" {
		_, err := r.follow(strings.Replace(repair, "URL", `"$DATABASE"`, 1) + " --confirm")
		r.Must(err)
		r.save()
	}
}

// lookUp returns an error unless the audit trail has the events of all earlier calls.
func (r *run) lookUp() error {
	_, err := cloudtrail.NewFromConfig(r.Nodes[0].Config()).LookupEvents(r.Context(), &cloudtrail.LookupEventsInput{MaxResults: new(int32(1))})
	return err
}
