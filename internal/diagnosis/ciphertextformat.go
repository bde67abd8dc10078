package diagnosis

import (
	"fmt"

	"keyward/internal/base/terminal"
)

// CheckFormat exists only while keys write the compact ciphertext format. It never changes the
// doctor's exit status.
const CheckFormat = "format"

const manualFormat = "docs/keys/ciphertext-formats.md"

// RecommendAWSFormat returns a note if any of the installation's keys writes the compact format, and
// can be switched now.
func RecommendAWSFormat(f InstallationFacts, compactKeys int) []Check {
	if compactKeys == 0 || f.Rollout != nil {
		return nil
	}

	subject := "1 key writes"
	if compactKeys > 1 {
		subject = terminal.Thousands(compactKeys) + " keys write"
	}

	c := remark(CheckFormat, fmt.Sprintf("%s shorter ciphertexts than AWS KMS, which breaks applications "+
		"such as WAL-G; if yours can store longer ones, run keyward admin key set-format aws --all", subject))
	c.Manual = manualFormat
	return []Check{c}
}
