package operation

// Overload is the reason why a call is throttled although it exceeds no quota. The call must have had no effect. Package wire answers with
// the service's error for throttling.
type Overload string

// The reasons are values of a metric's label.
const (
	Queued     Overload = "queue"       // the call has waited too long behind other calls, or would
	ClientLeft Overload = "client-left" // the client has closed its connection while the call waited
	Backlog    Overload = "backlog"     // too many events wait to be packed
	Refusals   Overload = "refusals"    // the caller has too many refused calls
)

func (o Overload) Error() string { return "overload: " + string(o) }
