package cloudtrail

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"
)

// digestFile is the text of a digest (CloudTrail User Guide, "CloudTrail digest file structure"). keyward adds
// File.FileHash, because digests that were signed with it are written again from the database.
type digestFile struct {
	AccountID             string    `json:"awsAccountId"`
	Start                 string    `json:"digestStartTime"`
	End                   string    `json:"digestEndTime"`
	Bucket                string    `json:"digestS3Bucket"`
	Object                string    `json:"digestS3Object"`
	PublicKeyFingerprint  string    `json:"digestPublicKeyFingerprint"`
	SignatureAlgorithm    string    `json:"digestSignatureAlgorithm"`
	NewestEventTime       *string   `json:"newestEventTime"`
	OldestEventTime       *string   `json:"oldestEventTime"`
	PreviousBucket        *string   `json:"previousDigestS3Bucket"`
	PreviousObject        *string   `json:"previousDigestS3Object"`
	PreviousHashValue     *string   `json:"previousDigestHashValue"`
	PreviousHashAlgorithm *string   `json:"previousDigestHashAlgorithm"`
	PreviousSignature     *string   `json:"previousDigestSignature"`
	PreviousFileHash      *string   `json:"previousDigestCompressedHashValue"`
	LogFiles              []logFile `json:"logFiles"`
}

type logFile struct {
	Bucket          string `json:"s3Bucket"`
	Object          string `json:"s3Object"`
	HashValue       string `json:"hashValue"`
	HashAlgorithm   string `json:"hashAlgorithm"`
	NewestEventTime string `json:"newestEventTime"`
	OldestEventTime string `json:"oldestEventTime"`
	FileHash        string `json:"compressedHashValue"`
}

// newDigest returns the text of a planned digest. previous is nil for the first one of a chain.
func newDigest(f *File, bucket, fingerprint string, previous *File, logs []*File) digestFile {
	d := digestFile{
		AccountID: f.Scope.Account, Start: instant(f.Start), End: instant(f.End), Bucket: bucket, Object: f.Path,
		PublicKeyFingerprint: fingerprint, SignatureAlgorithm: signatureName, LogFiles: []logFile{},
	}
	if previous != nil {
		algorithm := hashName
		d.PreviousBucket, d.PreviousObject = &bucket, &previous.Path
		d.PreviousHashValue, d.PreviousHashAlgorithm = &previous.Hash, &algorithm
		d.PreviousSignature, d.PreviousFileHash = &previous.Signature, &previous.FileHash
	}
	for _, l := range logs {
		d.LogFiles = append(d.LogFiles, logFile{
			Bucket: bucket, Object: l.Path, HashValue: l.Hash, HashAlgorithm: hashName,
			NewestEventTime: instant(l.Newest), OldestEventTime: instant(l.Oldest), FileHash: l.FileHash,
		})
		extendSpan(f, l.Oldest, l.Newest)
	}
	if len(logs) > 0 {
		newest, oldest := instant(f.Newest), instant(f.Oldest)
		d.NewestEventTime, d.OldestEventTime = &newest, &oldest
	}
	return d
}

// extendSpan extends the time span of f's events.
func extendSpan(f *File, oldest, newest time.Time) {
	if f.Oldest.IsZero() || oldest.Before(f.Oldest) {
		f.Oldest = oldest
	}
	if newest.After(f.Newest) {
		f.Newest = newest
	}
}

func instant(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// toSign returns the text that a digest's signature signs.
func (d *digestFile) toSign(hash string) string {
	previous := "null"
	if d.PreviousSignature != nil {
		previous = *d.PreviousSignature
	}
	return fmt.Sprintf("%s\n%s/%s\n%s\n%s", d.End, d.Bucket, d.Object, hash, previous)
}

// readDigest accepts only the exact output of newDigest, without duplicate or unknown members or additional text.
func readDigest(text []byte) (*digestFile, error) {
	var d digestFile
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, err
	}
	again, err := json.Marshal(&d)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(again, text) {
		return nil, fmt.Errorf("not a valid digest file")
	}
	return &d, nil
}

// metadata is the content of a digest's sidecar file: the metadata that S3 would store with the object, and File.FileHash.
type metadata struct {
	Signature string `json:"x-amz-meta-signature"`
	Algorithm string `json:"x-amz-meta-signature-algorithm"`
	FileHash  string `json:"x-amz-meta-compressed-sha256"`
}

// headers returns the metadata as S3 receives it.
func (m metadata) headers() map[string]string {
	return map[string]string{
		"x-amz-meta-signature": m.Signature, "x-amz-meta-signature-algorithm": m.Algorithm, "x-amz-meta-compressed-sha256": m.FileHash,
	}
}

func (m metadata) text() []byte {
	text, err := json.Marshal(m)
	if err != nil {
		panic(err) // strings do not fail
	}
	return append(text, '\n')
}

func readMetadata(text []byte) (metadata, error) {
	var m metadata
	if err := json.Unmarshal(text, &m); err != nil {
		return m, err
	}
	if !bytes.Equal(m.text(), text) {
		return m, fmt.Errorf("not a valid sidecar file")
	}
	return m, nil
}

func hexSHA256(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
