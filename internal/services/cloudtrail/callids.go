package cloudtrail

import (
	"bytes"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// CallIDs are the identifiers that a client receives with a response. An empty one matches any
// call. They are not indexed, because every call has different ones.
type CallIDs struct {
	Request       string
	Authorization string // from the end of an access denied message
}

// match reports whether a record belongs to the call. It decodes only records that contain the IDs.
func (ids CallIDs) match(record []byte) bool {
	if ids == (CallIDs{}) {
		return true
	}
	if !bytes.Contains(record, []byte(ids.Request)) || !bytes.Contains(record, []byte(ids.Authorization)) {
		return false
	}

	// Other calls can mention the IDs in their parameters, as a search for them does.
	var call struct {
		RequestID    string `json:"requestID"`
		ErrorMessage string `json:"errorMessage"`
	}
	if err := json.Unmarshal(record, &call, jsontext.AllowDuplicateNames(true)); err != nil {
		return false
	}

	if ids.Request != "" && call.RequestID != ids.Request {
		return false
	}
	return ids.Authorization == "" || strings.HasSuffix(call.ErrorMessage, "authorization id: "+ids.Authorization)
}
