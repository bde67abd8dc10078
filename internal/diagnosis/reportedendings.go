package diagnosis

import (
	"slices"
	"time"
)

// EndingRef identifies an Ending.
type EndingRef struct {
	Kind  string    `json:"kind"`
	End   time.Time `json:"end"`
	KeyId string    `json:"keyId,omitempty"`
}

// Ref returns the identifier of the entry.
func (e Ending) Ref() EndingRef { return EndingRef{Kind: e.Kind, End: e.End, KeyId: e.KeyId} }

// matches allows for the different precision of the APIs' timestamps.
func (ref EndingRef) matches(other EndingRef) bool {
	return ref.Kind == other.Kind && ref.KeyId == other.KeyId && ref.End.Sub(other.End).Abs() < time.Second
}

func (r Report) findingEndings() (all []EndingRef) {
	for _, part := range r.Parts() {
		for _, f := range part.Findings {
			if f.ending != nil {
				all = append(all, *f.ending)
			}
		}
	}
	return all
}

// anchorEndings identifies the trust anchors that expiringAnchor and anchorWarnings report.
func (f Facts) anchorEndings() (all []EndingRef) {
	var anchors []Anchor
	for _, s := range f.Stores {
		anchors = append(anchors, s.Rules.Value.Anchors...)
	}
	for _, other := range f.Others {
		anchors = append(anchors, other.Anchors...)
	}

	for _, a := range anchors {
		if a.endsSoon(f.Now) {
			all = append(all, EndingRef{Kind: "mtls-anchor", End: expiry(a.Certificate)})
		}
	}
	return all
}

// mentions reports whether a finding, a warning or a check already covers the entry.
func (r Report) mentions(e Ending) bool {
	for _, c := range r.Installation {
		if c.Ending != nil && c.Ending.Ref().matches(e.Ref()) {
			return true
		}
	}
	return slices.ContainsFunc(r.ReportedEndings, e.Ref().matches)
}
