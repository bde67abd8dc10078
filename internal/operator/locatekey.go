package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/terminal"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/keys"
)

// LocateKeyInput names either a KMS key, or the keys in clusters that have a label.
type LocateKeyInput struct {
	KeyId *string // an ID, ARN or alias; the key may be deleted
	Label *string
	// OnlyFiles returns only Files, without searching the nodes, HSMs and cluster backups.
	OnlyFiles *bool
}

// LocateKeyOutput has the places in the installation that were searched or could not be, and what the caller needs to search backup files.
type LocateKeyOutput struct {
	Notes  []string // about the key's state and about the dates, as sentences
	Places []KeyPlace
	Query  cloudhsm.KeyQuery
	Files  []BackupFile
	// DeletedMaterial has the IDs of imported key material that the existing key no longer has.
	DeletedMaterial []string
}

// keySearch is a call of LocateKey.
type keySearch struct {
	*KeyService
	LocateKeyOutput
	records []*keys.Key // the KMS key and its related keys, unless they are deleted
	past    keyPast
}

// locateKey answers where a key still exists, and until when. The answer shows the owners of keys in all accounts' HSMs, so the name begins with
// none of the verbs that policies for readers allow by wildcards, such as "keyward:List*".
func (s *KeyService) locateKey(ctx context.Context, c *operation.Call, in *LocateKeyInput) (*LocateKeyOutput, error) {
	search := keySearch{KeyService: s}
	search.Query.Label = aws.ToString(in.Label)
	if (in.KeyId == nil) == (search.Query.Label == "") {
		return nil, fault.New("ValidationException", "Specify either KeyId or Label.")
	}
	if aws.ToBool(in.OnlyFiles) {
		files, err := s.Backups.Files(ctx)
		return &LocateKeyOutput{Files: files}, err
	}
	if in.KeyId != nil {
		if err := search.inDatabase(ctx, c.Scope, *in.KeyId); err != nil {
			return nil, err
		}
		if err := search.inNodes(ctx); err != nil {
			return nil, err
		}
	}
	if search.mayBeInClusters() {
		if err := search.inClusters(ctx); err != nil {
			return nil, err
		}
	}
	if err := search.inDatabaseFiles(ctx); err != nil {
		return nil, err
	}
	doubt, err := s.Horizon.Doubt(ctx)
	if err != nil {
		return nil, err
	}
	if doubt != (ClockDoubt{}) {
		search.note(`keyward doubts the clock, so it destroys later than these dates say. "keyward clock show" explains why.`)
	}
	search.Files, err = s.Backups.Files(ctx)
	return &search.LocateKeyOutput, err
}

func (s *keySearch) note(format string, args ...any) {
	s.Notes = append(s.Notes, fmt.Sprintf(format, args...))
}

// mayBeInClusters is false only if a record or an event shows that the key's material was elsewhere.
func (s *keySearch) mayBeInClusters() bool {
	if len(s.records) > 0 {
		return s.records[0].InCluster()
	}
	return s.past.deleted.IsZero() || s.past.backingKeyID != ""
}

// inDatabase searches the records of all accounts and Regions. scope is that of an alias or a bare ID.
func (s *keySearch) inDatabase(ctx context.Context, scope arn.Scope, name string) (err error) {
	scope, s.Query.KmsKeyID, err = s.resolve(ctx, scope, name)
	if err != nil {
		return err
	}
	s.records, err = s.Keys.Life.Store.WithID(ctx, s.Query.KmsKeyID)
	if err != nil {
		return err
	}
	for _, k := range s.records {
		s.note("KMS key %s is %s.", k.ARN(), k.State)
		s.Places = append(s.Places, recordPlace(k))
		for _, m := range k.Materials() {
			if k.Imported() && m.ID != "" && !m.Present() {
				s.DeletedMaterial = append(s.DeletedMaterial, m.ID)
			}
		}
		if k.InCluster() {
			s.Query.BackingKeyID = k.Material.BackingKeyID
		}
		if k.InExternalStore() {
			s.Places = append(s.Places, externalPlace(k.XksKeyID()))
		}
	}
	if len(s.records) > 0 {
		return nil
	}
	s.Places = append(s.Places, KeyPlace{Kind: PlaceDatabase, Name: "the database", Finding: Lacks})
	s.past, err = s.readPast(ctx, scope, s.Query.KmsKeyID)
	if err != nil {
		return err
	}
	s.Query.BackingKeyID = s.past.backingKeyID
	if s.past.deleted.IsZero() {
		period := "in what remains of the audit log"
		if since := completeSince(ctx, s.Trail); since != nil {
			period = "since " + terminal.Minute(*since)
		}
		s.note("No KMS key has the ID %s, and no deletion event was recorded for it in %s of account %s %s. Check the ID.",
			s.Query.KmsKeyID, scope.Region, scope.Account, period)
	} else {
		s.note("KMS key %s was deleted on %s.", scope.Key(s.Query.KmsKeyID), terminal.Minute(s.past.deleted))
	}
	if s.past.externalKeyID != "" {
		s.Places = append(s.Places, externalPlace(s.past.externalKeyID))
	}
	return nil
}

// resolve returns the scope and ID of a key that need not exist.
func (s *keySearch) resolve(ctx context.Context, scope arn.Scope, name string) (_ arn.Scope, id string, err error) {
	id = name
	if a, err := arn.Parse(name); err == nil {
		scope, id = a.Scope(), strings.TrimPrefix(a.Resource, keys.KeyPrefix)
	}
	if !strings.HasPrefix(id, keys.AliasPrefix) {
		if !keys.WellFormed(id) {
			return scope, "", fault.New("ValidationException", "%s is not a KMS key ID, ARN or alias. "+
				"To find a key in an HSM, specify its label.", name)
		}
		return scope, strings.ToLower(id), nil
	}
	alias, err := s.Keys.Life.Store.Alias(ctx, scope, id)
	if errors.Is(err, fault.ErrNotFound) {
		return scope, "", fault.New("NotFoundException", "%s does not exist. A deleted key has no aliases: specify its ID or ARN.", scope.Alias(id))
	}
	if err != nil {
		return scope, "", err
	}
	return scope, alias.KeyID, nil
}

// recordPlace returns the place for the record of a KMS key.
func recordPlace(k *keys.Key) KeyPlace {
	p := KeyPlace{Kind: PlaceDatabase, ID: k.ARN(), Name: "the database", Finding: Lacks}
	p.Detail = DescribeMaterial(k)
	if p.Detail == "" {
		return p
	}
	p.Finding = Has
	p.untilDeletion(k)
	var expiry time.Time // of the last material
	for _, m := range k.Materials() {
		if len(m.Wrapped) > 0 && m.ValidTo.IsZero() {
			return p
		}
		if m.ValidTo.After(expiry) {
			expiry = m.ValidTo
		}
	}
	if p.Date == nil || expiry.Before(*p.Date) {
		p.Date, p.Until = &expiry, terminal.Minute(expiry)+", when the imported key material expires"
	}
	return p
}

// untilDeletion sets the end of a place that has the material of an existing KMS key.
func (p *KeyPlace) untilDeletion(k *keys.Key) {
	switch {
	case !k.DeletionDate.IsZero():
		p.Date, p.Until = &k.DeletionDate, terminal.Minute(k.DeletionDate)+", when KMS deletes the key"
	case k.PendingWindow > 0:
		p.Until = fmt.Sprintf("%d days after the deletion of its last replica", k.PendingWindow)
	case k.Managed:
		p.Until = "the installation is decommissioned, because AWS managed keys cannot be deleted"
	default:
		p.Until = "you delete the KMS key, which takes at least seven days"
		p.Command = terminal.Command("aws", "kms", "schedule-key-deletion", "--region", k.Scope.Region, "--key-id", k.ARN(), "--pending-window-in-days", "7")
	}
}

func externalPlace(externalKeyID string) KeyPlace {
	return KeyPlace{
		Kind: PlaceExternal, ID: externalKeyID, Name: "the external key manager", Finding: NotSearched,
		Detail: fmt.Sprintf("ciphertexts also need its key %q, which KMS never deletes", externalKeyID), Until: "you destroy that key and its backups there",
	}
}

// keyPast is what the audit log says about a deleted KMS key.
type keyPast struct {
	deleted       time.Time // zero without an event
	backingKeyID  string    // of a key in a cluster
	externalKeyID string    // of a key in an external key store
}

// maxPast is the number of a key's newest changes that readPast reads.
const maxPast = 1000

func (s *KeyService) readPast(ctx context.Context, scope arn.Scope, id string) (past keyPast, err error) {
	events, _, err := s.Trail.History(ctx, cloudtrail.History{Scope: scope, Resources: []string{id}, Limit: maxPast})
	for _, e := range slices.Backward(events) {
		var r struct {
			EventName, ErrorCode string
			AdditionalEventData  struct{ BackingKeys string }
			ResponseElements     struct {
				KeyId       string
				KeyMetadata struct {
					KeyId               string
					XksKeyConfiguration struct{ Id string }
				}
			}
		}
		if json.Unmarshal([]byte(aws.ToString(e.CloudTrailEvent)), &r) != nil || r.ErrorCode != "" {
			continue
		}
		if created := r.ResponseElements.KeyMetadata; r.EventName == "CreateKey" && created.KeyId == id {
			past.externalKeyID = created.XksKeyConfiguration.Id
		}
		if r.EventName == "DeleteKey" && r.ResponseElements.KeyId == scope.Key(id) {
			past.deleted = aws.ToTime(e.EventTime)
			var backing []struct{ BackingKeyId string }
			if json.Unmarshal([]byte(r.AdditionalEventData.BackingKeys), &backing) == nil && len(backing) > 0 {
				past.backingKeyID = backing[0].BackingKeyId
			}
		}
	}
	return past, err
}
