package wire

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/api/sigv4"
	"keyward/internal/api/wire/awsquery"
	"keyward/internal/base/fault"
)

// restJSON is AWS REST JSON 1.1 for operations that only read: GET requests without a body, whose parameters are in the path and the
// query. Inputs name them by the tag `query`, outputs name their members by the tag `json`.
type restJSON struct {
	jsonProtocol // for errors
	rows         []operation.Row
}

func newRESTJSON(rows []operation.Row) restJSON {
	return restJSON{jsonProtocol{message: "message", internalCode: "InternalServerException", deniedCode: "AccessDeniedException", header: true}, rows}
}

// routeREST returns the service that has an operation with the request's path, or nil.
func (h *Handler) routeREST(r *http.Request) *service {
	if r.Method != http.MethodGet || root(r) {
		return nil
	}
	for _, s := range h.services {
		if p, ok := s.protocol.(restJSON); ok {
			if name, _ := p.match(r.URL.Path); name != "" {
				return s
			}
		}
	}
	return nil
}

// match returns the operation with this path, and the parameters in the path.
func (p restJSON) match(path string) (string, form) {
	for _, row := range p.rows {
		if found := pathParameters(row.Path, path); found != nil {
			return row.Name, found
		}
	}
	return "", nil
}

// pathParameters returns nil if the path does not have the pattern's form.
func pathParameters(pattern, path string) form {
	if strings.Count(pattern, "/") != strings.Count(path, "/") { // counted first: an unauthenticated client can send thousands of slashes
		return nil
	}
	found, parts := form{}, strings.Split(path, "/")
	for i, part := range strings.Split(pattern, "/") {
		name, isParameter := strings.CutPrefix(part, "{")
		switch {
		case isParameter:
			found.Set(strings.TrimSuffix(name, "}"), parts[i])
		case part != parts[i]:
			return nil
		}
	}
	return found
}

func (p restJSON) describe(h http.Header, body []byte, code string) {
	p.jsonProtocol.describe(h, body, code)
	h["Content-Type"] = restTypes
}

// operation also collects the parameters.
func (p restJSON) operation(x *exchange, r *http.Request) (string, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return "", fault.New("ValidationException", "The query string contains a syntax error.")
	}
	name, found := p.match(r.URL.Path)
	maps.Copy(query, found)
	x.form = query
	return name, nil
}

func (restJSON) decode(x *exchange, in any) error { return awsquery.Decode(x.form, in) }

func (restJSON) encode(b []byte, _ *exchange, out any) ([]byte, error) {
	text, err := json.Marshal(out)
	return append(b, text...), err
}

func (p restJSON) unauthenticated(e *sigv4.Error) *fault.Error {
	return forbidden(p.jsonProtocol.unauthenticated(e))
}

func (p restJSON) denied(message string) *fault.Error {
	return forbidden(p.jsonProtocol.denied(message))
}

func forbidden(f *fault.Error) *fault.Error {
	f.Status = http.StatusForbidden
	return f
}
