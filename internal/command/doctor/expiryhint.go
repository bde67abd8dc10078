package doctor

import (
	"errors"
	"fmt"
	"time"

	smithyhttp "github.com/aws/smithy-go/transport/http"

	"keyward/internal/base/certexpiry"
	"keyward/internal/diagnosis"
)

// endpointExpiryHint returns the cause and the repair if an API call failed because the endpoint's
// certificate or its CA has expired, and "" otherwise.
func endpointExpiryHint(err error) string {
	chain := certexpiry.Rejected(err)
	if _, isAPICall := errors.AsType[*smithyhttp.RequestSendError](err); !isAPICall || chain == nil {
		return ""
	}

	end := certexpiry.NotAfter(chain).UTC().Format(time.DateOnly)
	kinds := diagnosis.EndingKinds
	if len(chain) == 1 {
		return fmt.Sprintf("The endpoint's certificate expired on %s. %s", end, kinds["endpoint-certificate"].Advice)
	}
	return fmt.Sprintf("The endpoint's CA certificate, or this client's copy of it, expired on %s. %s",
		end, kinds["endpoint-authority"].Advice)
}
