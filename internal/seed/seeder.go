package seed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	"golang.org/x/sync/errgroup"

	"keyward/internal/api/operatorclient"
	"keyward/internal/operator"
	kmsaccess "keyward/internal/services/kms/access"
)

// Seeder brings an installation into the state that a file describes.
type Seeder struct {
	file   *File
	path   string
	config aws.Config
	iam    *iam.Client
	log    *slog.Logger

	caller   *sts.GetCallerIdentityOutput
	stores   map[string]string // IDs of key stores by name
	external []string          // names of the external key stores among them

	dev bool // the installation runs with --dev

	mu        sync.Mutex // protects the fields below
	found     Mistakes
	surplus   []member // keys with aliases that the file does not give them
	postponed []string // see postpone
}

// member is a key or one of its replicas.
type member struct {
	*Key
	region string
}

// ErrNoAccess is returned if the administrator's access key or its permissions are missing.
var ErrNoAccess = errors.New("the user who applies the seed file is not an administrator")

// access returns ErrNoAccess with the cause for refusals that a key policy cannot cause, and other errors unchanged.
func access(err error) error {
	if isCode(err, "InvalidClientTokenId", "SignatureDoesNotMatch", "AccessDenied", "AccessDeniedException") {
		return fmt.Errorf("%w: %w", ErrNoAccess, short(err))
	}
	return err
}

// New returns a Seeder for an installation. c needs the access key of an administrator of the first account.
func New(path string, f *File, c aws.Config, log *slog.Logger) *Seeder {
	c.AppID = kmsaccess.SetupAppID
	return &Seeder{file: f, path: path, config: c, iam: iam.NewFromConfig(c), log: log, found: Mistakes{Path: path}}
}

// in returns a client for a Region. The empty name is the installation's.
func (s *Seeder) in(region string) *kms.Client {
	return kms.NewFromConfig(s.config, func(o *kms.Options) {
		o.Region = cmp.Or(region, o.Region)
	})
}

// operator returns a client of the operators' API for a Region.
func (s *Seeder) operator(region string) *operatorclient.Client {
	c := s.config
	c.Region = cmp.Or(region, c.Region)
	return operatorclient.New(c)
}

// Check compares the file with the installation and changes nothing. It returns a *Mistakes if the file asks for something that cannot be
// changed, or names something that does not exist. starting means that the installation starts with this file: it creates the file's key
// stores before Apply.
func (s *Seeder) Check(ctx context.Context, starting bool) error {
	return short(s.check(ctx, starting))
}

func (s *Seeder) check(ctx context.Context, starting bool) (err error) {
	s.caller, err = sts.NewFromConfig(s.config).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
	if err != nil {
		return access(err)
	}
	if err := s.findStores(ctx); err != nil {
		return access(err)
	}
	var clock operator.ClockOutput
	if err := s.operator("").Call(ctx, "GetClock", &operator.GetClockInput{}, &clock); err != nil {
		return access(err)
	}
	s.dev = aws.ToBool(clock.Movable)
	for _, store := range s.file.KeyStores {
		if s.stores[store.Name] == "" && !starting {
			s.note(store.line("name"), "key store %s does not exist, and a seed file creates key stores only at "+
				"startup; create it with keyward admin create-key-store, or remove it", store.Name)
		}
	}
	for i := range s.file.Users {
		if err := s.checkUser(ctx, &s.file.Users[i]); err != nil {
			return access(err)
		}
	}
	for i := range s.file.Roles {
		if err := s.checkRole(ctx, &s.file.Roles[i]); err != nil {
			return access(err)
		}
	}
	if err := s.identify(ctx); err != nil {
		return access(err)
	}
	if err := s.eachKey(ctx, s.checkKey); err != nil {
		return err
	}
	return s.found.or()
}

// Parallel is the number of keys that are examined or changed at a time. Each call waits until its event is on the disk, and events are
// written in groups.
const Parallel = 32

// eachKey calls do for all keys of the file and returns the first error.
func (s *Seeder) eachKey(ctx context.Context, do func(context.Context, *Key) error) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(Parallel)
	for i := range s.file.Keys {
		all.Go(func() error { return do(ctx, &s.file.Keys[i]) })
	}
	return all.Wait()
}

// checkNewSecret notes a known secret that the installation lacks and would refuse.
func (s *Seeder) checkNewSecret(line int, field string) {
	if !s.dev {
		s.note(line, "%s: only a test installation that runs with --dev accepts secrets from a file; "+
			"remove this field, or apply the file to such an installation", field)
	}
}

func (s *Seeder) note(line int, format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found.All = append(s.found.All, mistake(line, format, args...))
}

// Apply makes the changes. Check must have succeeded.
func (s *Seeder) Apply(ctx context.Context) error {
	if err := s.findStores(ctx); err != nil {
		return short(err)
	}
	for i := range s.file.Users {
		u := &s.file.Users[i]
		if err := s.applyUser(ctx, u); err != nil {
			return s.failed(u.line("name"), "user "+u.Name, err)
		}
	}
	if err := s.applyRoles(ctx); err != nil {
		return err
	}
	err := s.eachKey(ctx, func(ctx context.Context, k *Key) error {
		if err := s.applyFamily(ctx, k); err != nil {
			return s.failed(k.line("id"), "key "+k.ID, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	// An alias that moves from one key to another must not be missing meanwhile, so aliases are deleted last.
	for _, k := range s.surplus {
		if err := s.removeAliases(ctx, k); err != nil {
			return s.failed(k.line("aliases"), "key "+k.ID, err)
		}
	}
	return s.applyGuardrails(ctx)
}

// failed returns the error for a thing in the file that could not be created or changed.
func (s *Seeder) failed(line int, thing string, err error) error {
	return fmt.Errorf("%s:%d: %s: %w", s.path, line, thing, short(err))
}

// refusal is an exception of the API as people read it. The SDK's text has the request ID and status, too.
type refusal struct {
	operation string
	smithy.APIError
}

func (r refusal) Error() string {
	return fmt.Sprintf("%s: %s: %s", r.operation, r.ErrorCode(), r.ErrorMessage())
}

// short returns a refusal for an error of an SDK client, and other errors unchanged.
func short(err error) error {
	call, ok := errors.AsType[*smithy.OperationError](err)
	refused, answered := errors.AsType[smithy.APIError](err)
	if _, done := errors.AsType[refusal](err); done || !ok || !answered {
		return err
	}
	return refusal{call.OperationName, refused}
}

func (s *Seeder) findStores(ctx context.Context) error {
	s.stores, s.external = map[string]string{}, nil
	pages := kms.NewDescribeCustomKeyStoresPaginator(s.in(""), &kms.DescribeCustomKeyStoresInput{})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		for _, store := range page.CustomKeyStores {
			s.stores[aws.ToString(store.CustomKeyStoreName)] = aws.ToString(store.CustomKeyStoreId)
			if store.CustomKeyStoreType == types.CustomKeyStoreTypeExternalKeyStore {
				s.external = append(s.external, aws.ToString(store.CustomKeyStoreName))
			}
		}
	}
	return nil
}

// storeName returns the name of a key store, or "" for a nil ID.
func (s *Seeder) storeName(id *string) string {
	for name, of := range s.stores {
		if of == aws.ToString(id) {
			return name
		}
	}
	return ""
}

// willExist reports whether a key store exists or is in the file.
func (s *Seeder) willExist(store string) bool {
	return s.stores[store] != "" || slices.ContainsFunc(s.file.KeyStores, func(k KeyStore) bool { return k.Name == store })
}

// isCode reports whether err is an exception of the API with one of these codes.
func isCode(err error, codes ...string) bool {
	refused, ok := errors.AsType[smithy.APIError](err)
	return ok && slices.Contains(codes, refused.ErrorCode())
}

// describe returns the metadata of a key, or nil if it does not exist.
func describe(ctx context.Context, c *kms.Client, id string) (*types.KeyMetadata, error) {
	out, err := c.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &id})
	if isCode(err, "NotFoundException") {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return out.KeyMetadata, nil
}
