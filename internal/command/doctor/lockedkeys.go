package doctor

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
)

// searchLockedKeys starts the search for keys that nobody can manage, which runs beside the other
// checks. The returned function waits for the result, and adds it to a report.
func (c *Command) searchLockedKeys(ctx context.Context, account aws.Config) func(*diagnosis.Report) {
	if c.KeyStore != "" {
		return func(*diagnosis.Report) {}
	}

	result := make(chan diagnosis.Fact[diagnosis.LockedKeyList], 1)
	go func() { result <- gather.LockedKeys(ctx, account, c.Key) }()

	return func(report *diagnosis.Report) { report.AddLockedKeys(<-result) }
}

// lockedKeySections returns a warning for each key.
func (p *printer) lockedKeySections(keys []diagnosis.LockedKeyAdvice) (all []section) {
	for _, k := range keys {
		all = append(all, section{state: stateWarning, print: func() {
			p.paragraph()
			p.heading(diagnosis.LinkKey, stateWarning, k.Text)
			p.see([]string{k.Manual})
			p.steps("Do    ", k.Repair)
		}})
	}
	return all
}
