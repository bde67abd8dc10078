package cloudhsmcli

import (
	"context"
	"slices"
	"strconv"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

type keyListCommand struct {
	Filter        []string `sep:"none" placeholder:"NAME=VALUE" help:"List only keys that match all filters: key-reference=VALUE or attr.NAME=VALUE."`
	MaxItems      int      `name:"max-items" default:"10" placeholder:"N" help:"Limit the number of keys (default: ${default})."`
	StartingToken string   `name:"starting-token" placeholder:"TOKEN" help:"The next_token of the previous page."`
	Verbose       bool     `short:"v" help:"Show all attributes."`
}

type keyList struct {
	Keys     []keyOutput `json:"matched_keys"`
	Total    int         `json:"total_key_count"`
	Returned int         `json:"returned_key_count"`
	Next     string      `json:"next_token,omitempty"`
}

func (*keyListCommand) needsLogin() {}

func (k *keyListCommand) run(ctx context.Context, s *session) (any, error) {
	wanted, err := parseFilter(k.Filter)
	if err != nil {
		return nil, err
	}
	offset, err := k.offset()
	if err != nil {
		return nil, err
	}
	keys, total, err := s.findKeys(ctx, wanted, offset, k.MaxItems)
	if err != nil {
		return nil, err
	}
	described, err := s.describeKeys(ctx, keys, k.Verbose)
	if err != nil {
		return nil, err
	}
	list := keyList{Keys: described, Total: total, Returned: len(described)}
	if next := offset + len(described); next < total {
		list.Next = strconv.Itoa(next)
	}
	return list, nil
}

// offset returns the offset for StartingToken, which is the number of the next key.
func (k *keyListCommand) offset() (int, error) {
	if k.MaxItems < 1 {
		return 0, failure("max-items must be at least 1")
	}
	if k.StartingToken == "" {
		return 0, nil
	}
	offset, ok := parseLength(k.StartingToken)
	if !ok {
		return 0, failf("Invalid starting token: %s", k.StartingToken)
	}
	return offset, nil
}

// maxPage is the maximum number of keys in one request to an HSM.
const maxPage = 1000

// findKeys returns up to limit keys from offset on, and the number of all matches. It repeats the request if an HSM
// returns a shorter page.
func (s *session) findKeys(ctx context.Context, wanted *filter, offset, limit int) ([]hsmproto.Key, int, error) {
	if wanted.none {
		return nil, 0, nil
	}
	if len(wanted.details) > 0 {
		return s.findDetails(ctx, wanted, offset, limit)
	}
	var keys []hsmproto.Key
	request := wanted.request
	for {
		request.Offset, request.Max = offset+len(keys), min(limit-len(keys), maxPage)
		page, err := s.cluster.FindKeys(ctx, request)
		if err != nil {
			return nil, 0, err
		}
		keys = append(keys, page.Keys...)
		if len(page.Keys) == 0 || len(keys) >= limit || offset+len(keys) >= page.Total {
			return keys, page.Total, nil
		}
	}
}

// findDetails is findKeys for attributes that only clients know. It reads all keys that match the others.
func (s *session) findDetails(ctx context.Context, wanted *filter, offset, limit int) ([]hsmproto.Key, int, error) {
	all, _, err := s.findKeys(ctx, &filter{request: wanted.request}, 0, hsmstate.MaxKeys)
	if err != nil {
		return nil, 0, err
	}
	keys := slices.DeleteFunc(all, func(k hsmproto.Key) bool { return !wanted.hasDetails(k) })
	from := min(offset, len(keys))
	return keys[from:min(from+limit, len(keys))], len(keys), nil
}

// describeKeys returns the output for keys. Admins only see references and labels.
func (s *session) describeKeys(ctx context.Context, keys []hsmproto.Key, verbose bool) ([]keyOutput, error) {
	described := make([]keyOutput, len(keys))
	if !verbose || s.user.Role == hsmproto.RoleAdmin {
		for i, key := range keys {
			described[i] = summarize(key)
		}
		return described, nil
	}
	users, err := s.cluster.Users(ctx) // for the list of all HSMs
	if err != nil {
		return nil, err
	}
	for i, key := range keys {
		described[i] = describe(key, users.Hsms)
	}
	return described, nil
}

// messageAnswer is the output of commands that only confirm success.
type messageAnswer struct {
	Message string `json:"message"`
}

type keyDeleteCommand struct {
	Filter []string `required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches exactly one key, such as attr.label=NAME."`
}

func (*keyDeleteCommand) needsLogin() {}

func (k *keyDeleteCommand) run(ctx context.Context, s *session) (any, error) {
	key, err := s.findOne(ctx, k.Filter)
	if err == nil {
		err = s.cluster.DeleteKey(ctx, key.Reference)
	}
	return messageAnswer{"Key deleted successfully"}, err
}

// findOne returns the key that matches a filter. It fails unless exactly one does.
func (s *session) findOne(ctx context.Context, filter []string) (hsmproto.Key, error) {
	wanted, err := parseFilter(filter)
	if err != nil {
		return hsmproto.Key{}, err
	}
	keys, total, err := s.findKeys(ctx, wanted, 0, 1)
	if err != nil {
		return hsmproto.Key{}, err
	}
	if total != 1 || len(keys) != 1 {
		return hsmproto.Key{}, selectionError(total)
	}
	return keys[0], nil
}

// findUsable is findOne for a key that is about to be used. A key that is on one HSM only could be lost with it.
func (s *session) findUsable(ctx context.Context, filter []string) (hsmproto.Key, error) {
	key, err := s.findOne(ctx, filter)
	if err == nil && !key.Session && len(key.CoveredHsms) < 2 && !s.target.DisableKeyAvailabilityCheck {
		err = failf("Key %s does not meet the availability requirements - The key must be available on at least 2 HSMs before being used.",
			reference(key.Reference))
	}
	return key, err
}
