package token

import (
	"context"
	"errors"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/rpc"
)

// object returns the object with a handle.
func (s *slot) object(ctx context.Context, handle uint64) (hsmproto.Key, error) {
	reference := handle &^ sessionObject
	if k, ok := s.objects.recall(reference); ok && !s.hides(&k) {
		return k, nil
	}
	page, err := s.page(ctx, hsmproto.FindKeysRequest{Reference: &reference})
	switch {
	case err != nil:
		return hsmproto.Key{}, s.failure(generalErrors, err)
	case len(page.Keys) == 0 || s.hides(&page.Keys[0]):
		return hsmproto.Key{}, ck.CKR_OBJECT_HANDLE_INVALID
	}
	s.objects.remember(page.Keys)
	return page.Keys[0], nil
}

// hides reports whether the program must not see an object that an HSM has described.
func (s *slot) hides(k *hsmproto.Key) bool {
	_, noLogin := s.use()
	needsLogin := noLogin != nil && isPrivate(k)
	return s.objects.isForeign(k) || needsLogin
}

// page returns a page of objects. Without a login, these are public keys and certificates.
func (s *slot) page(ctx context.Context, request hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error) {
	hsms, err := s.user(ctx)
	switch {
	case err == nil:
		return hsms.FindKeys(ctx, request)
	case err != ck.CKR_USER_NOT_LOGGED_IN:
		return hsmproto.FindKeysReply{}, err
	}
	return s.publicPage(ctx, request)
}

// publicPage returns a page of the objects that need no login.
func (s *slot) publicPage(ctx context.Context, request hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error) {
	if request.Class != nil && *request.Class != hsmproto.ClassCertificate && *request.Class != hsmproto.ClassPublic {
		return hsmproto.FindKeysReply{}, nil
	}
	hsms, err := s.connect(ctx, time.Time{})
	if err != nil {
		return hsmproto.FindKeysReply{}, err
	}
	s.searching.Lock()
	defer s.searching.Unlock()
	return hsms.FindPublic(ctx, request)
}

// search is a search for objects with the handles that the program has not read yet.
type search struct{ handles []uint64 }

func (s *session) find(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	if s.search != nil {
		return nil, ck.CKR_OPERATION_ACTIVE
	}
	handles, err := s.slot.matching(ctx, call.Templates[0])
	if err != nil {
		return nil, err
	}
	s.search = &search{handles}
	return nil, nil
}

// matching returns the handles of all objects that match a template.
func (s *slot) matching(ctx context.Context, template []ck.Attribute) ([]uint64, error) {
	handles := s.objects.localMatching(template)
	for _, request := range requestsFor(template) {
		found, err := s.matchingIn(ctx, request, template)
		if err != nil {
			return nil, err
		}
		handles = append(handles, found...)
	}
	return handles, nil
}

// matchingIn returns the handles of the objects that a request finds and that match a template.
func (s *slot) matchingIn(ctx context.Context, request hsmproto.FindKeysRequest, template []ck.Attribute) (handles []uint64, _ error) {
	_, noLogin := s.use()
	for {
		page, err := s.page(ctx, request)
		if err != nil {
			return nil, s.failure(generalErrors, err)
		}
		s.objects.remember(page.Keys)
		for i := range page.Keys {
			if matches(&page.Keys[i], template, noLogin == nil) && !s.hides(&page.Keys[i]) {
				handles = append(handles, handleOf(&page.Keys[i]))
			}
		}
		request.Offset += len(page.Keys)
		if len(page.Keys) == 0 || request.Offset >= page.Total {
			return handles, nil
		}
	}
}

func (s *session) found(_ context.Context, call *rpc.Call) (rpc.Reply, error) {
	if s.search == nil {
		return nil, ck.CKR_OPERATION_NOT_INITIALIZED
	}
	if call.OwnLibrary && call.Room == 0 { // AWS's sample unwrap_with_template.c counts the matches with a NULL pointer
		return rpc.Reply{rpc.Numbers{Value: s.search.handles}}, nil
	}
	n := call.Room.Size(len(s.search.handles))
	next := s.search.handles[:n]
	s.search.handles = s.search.handles[n:]
	return rpc.Reply{rpc.Numbers{Value: next, Room: call.Room}}, nil
}

func (s *session) endFind(context.Context, *rpc.Call) (rpc.Reply, error) {
	if s.search == nil {
		return nil, ck.CKR_OPERATION_NOT_INITIALIZED
	}
	s.search = nil
	return nil, nil
}

// attributes returns attributes of an object. One that cannot be read does not hide the others.
func (s *session) attributes(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	k, err := s.slot.object(ctx, call.Numbers[1])
	if err != nil {
		return nil, err
	}
	var result ck.Error
	values := make(rpc.Attributes, len(call.Wanted))
	for i, w := range call.Wanted {
		value, code := readWithoutSecret(&k, w.Type)
		switch {
		case code != 0 || w.Room == 0: // the program asks for the length
		case !w.Room.Fits(len(value)):
			value, code = nil, ck.CKR_BUFFER_TOO_SMALL
		case isReadableSecret(&k, w.Type):
			if value, code, err = s.slot.readSecret(ctx, &k); err != nil {
				return nil, err
			}
		}
		values[i] = ck.Attribute{Type: w.Type, Value: value}
		if result == 0 {
			result = code
		}
	}
	return rpc.Reply{values, uint64(result)}, nil
}

// isReadableSecret reports whether an attribute is the value of a secret key that programs may read. Only this needs more than the
// description of a key.
func isReadableSecret(k *hsmproto.Key, t ck.AttributeType) bool {
	return t == ck.CKA_VALUE && k.Class == hsmproto.ClassSecret && !k.Attributes["sensitive"] && k.Attributes["extractable"] && !k.Attributes[hsmproto.HasQuorum]
}

// readWithoutSecret returns the value of an attribute, or why it cannot be read. For a readable secret, it returns zeros of its length.
func readWithoutSecret(k *hsmproto.Key, t ck.AttributeType) ([]byte, ck.Error) {
	if isReadableSecret(k, t) {
		return make([]byte, k.Length), 0
	}
	return read(k, t)
}

// readSecret returns the value of a secret key, or that it is sensitive if the HSMs keep it from this user. Other failures end the call.
func (s *slot) readSecret(ctx context.Context, k *hsmproto.Key) ([]byte, ck.Error, error) {
	value, err := s.reveal(ctx, k)
	if errors.Is(err, ck.CKR_KEY_NOT_WRAPPABLE) || errors.Is(err, ck.CKR_ACTION_PROHIBITED) {
		return nil, ck.CKR_ATTRIBUTE_SENSITIVE, nil
	}
	return value, 0, err
}

// objectSize returns that the size is not known, as other tokens do.
func (s *session) objectSize(ctx context.Context, call *rpc.Call) (rpc.Reply, error) {
	_, err := s.slot.object(ctx, call.Numbers[1])
	return rpc.Reply{uint64(unavailable)}, err
}
