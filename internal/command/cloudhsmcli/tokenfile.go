package cloudhsmcli

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"strings"

	"keyward/internal/base/servicedir"
	"keyward/internal/base/usertext"
	"keyward/internal/hsm/hsmproto"
)

// The files have the members of AWS's, so that the steps in its guide work unchanged (CloudHSM User Guide, "User management with quorum
// authentication enabled for AWS CloudHSM using CloudHSM CLI"). People edit them by hand.

const tokenFileVersion = "2.0"

// approvalFile is a token, to which approvers add their signatures.
type approvalFile struct {
	Version      string          `json:"version"`
	Service      string          `json:"service"`
	KeyReference string          `json:"key_reference,omitempty"`
	ApprovalData pasted          `json:"approval_data"`
	Token        pasted          `json:"token"`
	Signatures   []fileSignature `json:"signatures"`
}

func newApprovalFile(service hsmproto.Service) approvalFile {
	return approvalFile{Version: tokenFileVersion, Service: string(service) + "-management", Signatures: []fileSignature{}}
}

type fileSignature struct {
	Username  string        `json:"username"`
	Role      hsmproto.Role `json:"role"`
	Signature pasted        `json:"signature"`
}

// challengeFile holds digests that one user signs, to prove the possession of a private key.
type challengeFile struct {
	Version string      `json:"version"`
	Tokens  []challenge `json:"tokens"`
}

type challenge struct {
	ApprovalData pasted `json:"approval_data,omitempty"`
	Unsigned     pasted `json:"unsigned"`
	Signed       pasted `json:"signed"`
}

// pasted is Base64 in a token file. It is never null, and may contain white space.
type pasted []byte

func (p pasted) MarshalText() ([]byte, error) { return base64.StdEncoding.AppendEncode(nil, p), nil }

func (p *pasted) UnmarshalText(text []byte) (err error) {
	if *p, err = base64.StdEncoding.DecodeString(strings.Join(strings.Fields(string(text)), "")); err != nil {
		return errors.New("a token or signature is not Base64")
	}
	return nil
}

// writeTokenFile replaces only a token file or an empty one. Private keys are often in the same directory, and a lost one can end a quorum for good.
func writeTokenFile(path string, file any) error {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		old, err := readInput(path, "a token file")
		if err != nil {
			return err
		}
		text, err := usertext.Decode(old)
		if start := strings.TrimSpace(string(text)); err != nil || start != "" && start[0] != '{' {
			return failf("%s exists and is not a token file. Specify another file", path)
		}
	}
	content, err := json.MarshalIndent(file, "", "  ")
	if err != nil {
		return err
	}
	return fileError(path, servicedir.WriteFile(path, append(content, '\n'), 0o600))
}

// oneLine removes line ends, which JSON does not allow in a string, but base64 without -w0 puts into a signature.
var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

func readTokenFile(path string, file any) error {
	content, err := readInput(path, "a token file")
	if err != nil {
		return err
	}
	text, err := usertext.Decode(content)
	if err == nil {
		err = json.Unmarshal([]byte(oneLine.Replace(string(text))), file)
	}
	if err != nil {
		return failf("%s is not a valid token file: %v", path, err)
	}
	return nil
}

// approvalOption is the option of commands that a quorum can control.
type approvalOption struct {
	Approval string `type:"value" placeholder:"FILE" help:"The token file with the approvers' signatures, if the command needs a quorum."`
}

func (o approvalOption) approval() (*hsmproto.Approval, error) { return ReadApproval(o.Approval) }

// ReadApproval reads a signed token file. It returns nil for an empty path.
func ReadApproval(path string) (*hsmproto.Approval, error) {
	if path == "" {
		return nil, nil
	}
	var file approvalFile
	if err := readTokenFile(path, &file); err != nil {
		return nil, err
	}
	if len(file.Token) == 0 {
		return nil, failf(`%s has no "token". Specify the file that quorum token-sign generate wrote for the command's service.`, path)
	}
	approval := &hsmproto.Approval{Token: file.Token}
	for _, s := range file.Signatures {
		approval.Signatures = append(approval.Signatures, hsmproto.Signature{User: s.Username, Role: s.Role, Value: s.Signature})
	}
	return approval, nil
}

// readPublicKey returns the SubjectPublicKeyInfo in an approver's PEM file.
func readPublicKey(path string) ([]byte, error) {
	content, err := readInput(path, "a public key")
	if err != nil {
		return nil, err
	}
	blocks, err := usertext.PEM(content)
	if err != nil {
		return nil, failf("%s: %v", path, err)
	}
	for _, block := range blocks {
		if block.Type == "PUBLIC KEY" {
			return block.Bytes, nil
		}
		if key, err := x509.ParsePKCS1PublicKey(block.Bytes); err == nil {
			return x509.MarshalPKIXPublicKey(key)
		}
	}
	return nil, failf("%s has no public key. To get it from a private key: openssl rsa -in KEY -pubout -out FILE", path)
}
