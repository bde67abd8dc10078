package organizations

import (
	"bytes"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"keyward/internal/api/policy"
	"keyward/internal/services/identity"
)

// Findings is like policy.FindingsIn, but also checks the size of a guardrail. It does not count
// whitespace, which the console removes when it saves a policy.
func Findings(kind policy.Kind, document string) []policy.Finding {
	found := policy.FindingsIn(kind, document)

	var compact bytes.Buffer
	if json.Compact(&compact, []byte(document)) != nil {
		return found
	}

	size, limit := utf8.RuneCount(compact.Bytes()), typeOf(&identity.ControlPolicy{Kind: kind}).maxSize
	if size > limit {
		text := fmt.Sprintf("The policy has %d characters without whitespace, but the limit is %d.", size, limit)
		found = append(found, policy.Finding{Text: text, Refused: true})
	}
	return found
}
