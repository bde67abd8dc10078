package command

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operatorclient"
	"keyward/internal/command/clusters"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/operator"
)

// addEndings adds the warnings about what ends on a date to a report, or with --expirations the whole list.
func (c *doctorCommand) addEndings(ctx context.Context, account aws.Config, found *diagnosis.Report) {
	var listed operator.ListEndingsOutput
	required := c.Endings
	if account.BaseEndpoint != nil {
		ctx, cancel := context.WithTimeout(ctx, checksTimeout)
		defer cancel()
		err := operatorclient.New(account).Call(ctx, "ListEndings", &operator.ListEndingsInput{}, &listed)
		mayBeKeyward := len(found.Installation) > 0 || gather.Throttled(err) || errors.Is(err, context.DeadlineExceeded)
		if err != nil && !isUnavailable(err) && mayBeKeyward {
			required = true
		}
		if err != nil && required {
			listed.Problem = new(err.Error())
		} else if err != nil {
			found.Unchecked = append(found.Unchecked, diagnosis.Skipped("installation", "expirations", "this requires keyward:ListEndings"))
		}
	}
	all := clientEndings()
	for _, e := range listed.Endings {
		all = append(all, diagnosis.Ending(e))
	}
	found.Installation = append(found.Installation, found.EndingChecks(all, c.Endings)...)
	if listed.Problem != nil {
		found.Installation = append(found.Installation, diagnosis.Check{
			Name: diagnosis.CheckEnding, State: diagnosis.StateUnknown, Optional: !required, Text: *listed.Problem,
		})
	}
	if c.Endings {
		found.Endings = all
	}
}

// clientEndings returns the endings of the client certificates that are configured on this machine.
func clientEndings() (all []diagnosis.Ending) {
	where, _ := clusters.FindPlaces(os.Getenv) // CloudHSM CLI reports unreadable configurations
	_, standard, _ := where.Read()
	configured, _ := clusters.Configured(where)
	files := []clusterconfig.ClientFiles{standard.ClientFiles}
	all = clientEnding(standard.ClientFiles)
	for _, t := range configured {
		if !slices.Contains(files, t.ClientFiles) {
			files, all = append(files, t.ClientFiles), append(all, clientEnding(t.ClientFiles)...)
		}
	}
	return all
}

// clientEnding returns the ending of a client certificate, if there is one.
func clientEnding(f clusterconfig.ClientFiles) (all []diagnosis.Ending) {
	for _, e := range diagnosis.CertificateEnding("client-certificate", "The client certificate "+f.Certificate, f.Chain()...) {
		all = append(all, e.At(time.Now(), 0))
	}
	return all
}
