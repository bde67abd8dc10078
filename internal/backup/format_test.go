package backup

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

func TestRestoredKeysKeepTheirFormat(t *testing.T) {
	t.Parallel()
	s := startSite(t)

	createBoth := func() (aws, compact usedKey) {
		aws, compact = s.createKey(), s.createKey()
		s.call("SetCiphertextFormat", &operator.SetCiphertextFormatInput{KeyId: compact.id, Format: "compact"}, nil)
		return aws, compact
	}
	restoredAWS, restoredCompact := createBoth()
	older := s.backUp()
	returnedAWS, returnedCompact := createBoth()
	newer := s.backUp()

	s = s.restoreTo(older)
	s.mustReturn(naming(returnedAWS, returnedCompact), newer)
	s.wantReturned(returnedAWS)
	s.wantReturned(returnedCompact)

	for id, want := range map[string]int{
		restoredAWS.id: 184, restoredCompact.id: 121,
		returnedAWS.id: 184, returnedCompact.id: 121,
	} {
		out := must.Value(s.kms().GenerateDataKey(t.Context(), &kms.GenerateDataKeyInput{KeyId: &id, KeySpec: "AES_256"}))(t)
		if len(out.CiphertextBlob) != want {
			t.Errorf("%s writes %d bytes, want %d", id, len(out.CiphertextBlob), want)
		}
	}
}
