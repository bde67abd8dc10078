package cloudhsmcli

import (
	"context"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"strings"

	"keyward/internal/base/servicedir"
	"keyward/internal/hsm/hsmproto"
)

// maxFile is the maximum size in bytes of a file with a key, a signature or a digest. The largest key has about 3 KiB.
const maxFile = 64 << 10

// readInput reads a file of at most maxFile bytes. It may be a pipe. what names the expected contents, such as "a signature".
func readInput(path, what string) ([]byte, error) {
	content, err := readStart(path, maxFile+1)
	if len(content) > maxFile {
		return nil, failf("%s has more than %d KiB, which is too much for %s. Check the name of the file.", path, maxFile>>10, what)
	}
	return content, err
}

// readStart reads at most the first n bytes of a file.
func readStart(path string, n int64) ([]byte, error) {
	file, err := servicedir.Open(path)
	if err != nil {
		return nil, fileError(path, err)
	}
	defer func() { _ = file.Close() }() // it was only read
	content, err := io.ReadAll(io.LimitReader(file, n))
	return content, fileError(path, err)
}

// hashData writes an option's Base64 text to h, or the file of any size that the other option names, until ctx ends.
func hashData(ctx context.Context, h io.Writer, text, path string) error {
	if path == "" {
		content, err := decodeOption(text)
		_, _ = h.Write(content) // hashes never fail
		return err
	}
	file, err := servicedir.Open(path)
	if err != nil {
		return fileError(path, err)
	}
	defer func() { _ = file.Close() }() // it was only read
	for ctx.Err() == nil {
		if _, err := io.CopyN(h, file, 1<<20); err == io.EOF {
			return nil
		} else if err != nil {
			return fileError(path, err)
		}
	}
	return ctx.Err()
}

// fileError returns an error without the name of the system call.
func fileError(path string, err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return failf("%s: %v", path, failed.Err)
	}
	return err
}

// data reads an option's Base64 text, or the file that the other option names, which is binary or Base64.
func data(text, path, what string) ([]byte, error) {
	if path == "" {
		return decodeOption(text)
	}
	content, err := readInput(path, what)
	return fromBase64(content), err
}

// decodeOption decodes an option's Base64 text.
func decodeOption(text string) ([]byte, error) {
	decoded, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
	if err != nil {
		return nil, failure("The data is not Base64. To specify a file, use the option that ends with -path.")
	}
	return decoded, nil
}

type generateFileCommand struct {
	Encoding string   `required:"" enum:"pem,reference-pem" placeholder:"ENCODING" help:"The format: pem for a public key, reference-pem for a private key."`
	Path     string   `required:"" type:"value" placeholder:"FILE" help:"The output file."`
	Filter   []string `required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches exactly one key, such as attr.label=NAME."`
}

func (*generateFileCommand) needsLogin() {}

func (g *generateFileCommand) run(ctx context.Context, s *session) (any, error) {
	key, err := s.findOne(ctx, g.Filter)
	if err != nil {
		return nil, err
	}
	block := &pem.Block{Type: "PUBLIC KEY", Bytes: key.Public}
	switch {
	case g.Encoding == "pem" && key.Class != hsmproto.ClassPublic:
		return nil, failure("The encoding pem is for public keys, but the filter matches a different class of key")
	case g.Encoding == "reference-pem" && key.Class != hsmproto.ClassPrivate:
		return nil, failure("The encoding reference-pem is for private keys, " +
			"but the filter matches a different class of key")
	case g.Encoding == "reference-pem":
		if block, err = referenceTo(key, s.target.ClusterID); err != nil {
			return nil, err
		}
	}
	if err := servicedir.WriteFile(g.Path, pem.EncodeToMemory(block), 0o644); err != nil {
		return nil, fileError(g.Path, err)
	}
	return messageAnswer{"Successfully generated key file"}, nil
}

// referenceTo returns the file with which OpenSSL's pkcs11-provider finds a private key. It has no secret.
func referenceTo(key hsmproto.Key, cluster string) (*pem.Block, error) {
	const serial = 16 // characters of the cluster's id that a token's serial number has
	uri := "pkcs11:serial=" + escaped([]byte(cluster[max(0, len(cluster)-serial):])) + ";object=" + escaped([]byte(key.Label))
	if len(key.ID) > 0 {
		uri += ";id=" + escaped(key.ID)
	}
	version := asn1.RawValue{Tag: visibleString, Bytes: []byte("PKCS#11 Provider URI v1.0")}
	content, err := asn1.Marshal(struct {
		Version asn1.RawValue
		URI     string `asn1:"utf8"`
	}{version, uri + ";type=private"})
	return &pem.Block{Type: "PKCS#11 PROVIDER URI", Bytes: content}, err
}

const visibleString = 26 // ASN.1's tag

// escaped writes each byte as RFC 7512 allows it everywhere.
func escaped(b []byte) string { return strings.ReplaceAll(url.QueryEscape(string(b)), "+", "%20") }
