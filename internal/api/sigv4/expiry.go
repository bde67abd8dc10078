package sigv4

import "time"

// MaxSkew is the largest accepted difference between the client's clock and ours, in either direction.
const MaxSkew = 5 * time.Minute

// presignedLifetime is how long a presigned request may be sent after its date, as at AWS. Clients that use such a request as proof of
// their identity, like "aws eks get-token", reuse it for almost as long.
const presignedLifetime = 15 * time.Minute

// CheckTime checks the request's date against now. It must be within MaxSkew, but may be presignedLifetime ago if the request is
// presigned.
func (s *Signature) CheckTime(now time.Time) error {
	now = now.UTC()
	age, window := MaxSkew, "5 min."
	if s.Presigned {
		age, window = presignedLifetime, "15 min."
	}
	if limit := now.Add(-age).Truncate(time.Second); s.Time.Before(limit) {
		return refuse(Expired, "Signature expired: %s is now earlier than %s (%s - %s)",
			s.stamp, limit.Format(isoBasic), now.Format(isoBasic), window)
	}
	if limit := now.Add(MaxSkew); s.Time.After(limit) {
		return refuse(Expired, "Signature not yet current: %s is still later than %s (%s + 5 min.)",
			s.stamp, limit.Format(isoBasic), now.Format(isoBasic))
	}
	return nil
}
