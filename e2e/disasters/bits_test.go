//go:build long

package disasters

import (
	"encoding/json"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
)

func (r *run) flipInKey() { r.flipBit("wrapped = set_bit(wrapped, 320, 1 - get_bit(wrapped, 320))") }

func (r *run) flipInPolicy() { r.flipBit("policy = overlay(policy placing 'z' from 1)") } // instead of {

// flipBit damages the row of an ordinary key between two nightly backups. Nodes that have cached the key go on using it.
func (r *run) flipBit(assignment string) {
	keywardtest.EditsRecords(r.T)
	made, err := r.Nodes[0].KMS().CreateKey(r.Context(), &kms.CreateKeyInput{})
	r.Must(err)
	id := *made.KeyMetadata.KeyId
	box, err := r.Nodes[0].KMS().Encrypt(r.Context(), &kms.EncryptInput{KeyId: &id, Plaintext: []byte(id)})
	r.Must(err)
	r.keys[id] = key{ciphertext: box.CiphertextBlob, onDisks: true}
	r.backUp()
	r.Shell(fmt.Sprintf(postgresTools+`psql --command "UPDATE kms_key SET %s WHERE id = '%s'" '%s'`, assignment, id, r.Database))
	out, _ := r.paste(fmt.Sprintf(`keyward admin backup --database "$DATABASE" --seal-key "$SEAL_KEY" --to '%s'`, r.file.path))
	r.Log(out)
	if r.red() == nil {
		r.prove()
	}
	r.followChecks()
	r.backUp()
}

// followChecks pastes the commands that the doctor prints for damaged records.
func (r *run) followChecks() {
	out, _ := r.paste("keyward doctor --json") // its status is that of the checks
	var report diagnosis.Report
	r.Must(json.Unmarshal([]byte(out), &report))
	for _, c := range report.Installation {
		if c.Name == diagnosis.CheckRecords {
			_, err := r.follow(`export KEYWARD_DATABASE="$DATABASE"`, c.Repair[0].Command)
			r.Must(err)
		}
	}
}
