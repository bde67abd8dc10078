package wire_test

import (
	"cmp"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"
)

// TestCBOR sends requests that no SDK sends.
func TestCBOR(t *testing.T) {
	const path, encrypt = "/service/TrentService/operation/", "/service/TrentService/operation/Encrypt"
	const noSuchRequest = "No keyward operation matches this method, path and content type."
	w := newWorld(t)
	for name, c := range map[string]struct {
		method, service, path, header string
		body                          any // or the bytes as a string
		code, message                 string
	}{
		"namespace":         {path: "/service/com.amazonaws.kms.TrentService/operation/ListKeys", body: ""},
		"prefix":            {path: "/v1/service/x" + path + "ListKeys", body: ""},
		"suffix":            {path: path + "ListKeys/x", body: "", code: "UnknownOperationException", message: noSuchRequest},
		"a target":          {path: path + "ListKeys", header: "X-Amzn-Target=TrentService.Decrypt", body: "", code: "UnknownOperationException", message: noSuchRequest},
		"no type":           {path: path + "ListKeys", header: "Content-Type=", body: ""},
		"null for a member": {path: encrypt, body: map[string]any{"KeyId": "k", "Plaintext": []byte{1}, "GrantTokens": nil}},
		"undefined":         {path: encrypt, body: "\xa3\x65KeyId\x61k\x69Plaintext\x41\x01\x66DryRun\xf7"},
		"null in a map": {
			path: encrypt, body: map[string]any{"KeyId": "k", "Plaintext": []byte{1}, "EncryptionContext": map[string]any{"a": nil}},
			code: "ValidationException", message: "1 validation error detected: Value at 'encryptionContext' failed to satisfy constraint: Map value must satisfy constraint: [Member must not be null]"},
		"null in a map, after a number as a name": {
			path: encrypt, body: "\xa4\x01\x00\x65KeyId\x61k\x69Plaintext\x41\x01\x71EncryptionContext\xa1\x61a\xf6",
			code: "ValidationException", message: "1 validation error detected: Value at 'encryptionContext' failed to satisfy constraint: Map value must satisfy constraint: [Member must not be null]"},
		"empty enumeration": {
			path: encrypt, body: map[string]any{"KeyId": "k", "Plaintext": []byte{1}, "EncryptionAlgorithm": ""},
			code: "ValidationException", message: "1 validation error detected: Value '' at 'encryptionAlgorithm' failed to satisfy constraint: Member must satisfy enum value set: [SYMMETRIC_DEFAULT, RSAES_OAEP_SHA_1, RSAES_OAEP_SHA_256, SM2PKE]"},
		"member twice":      {path: encrypt, body: "\xa2\x65KeyId\x61k\x65KeyId\x61k", code: "SerializationException"},
		"text as a blob":    {path: encrypt, body: map[string]any{"Plaintext": "AAAA"}, code: "SerializationException"},
		"a blob as text":    {path: encrypt, body: map[string]any{"KeyId": []byte("k")}, code: "SerializationException"},
		"a list":            {path: encrypt, body: []string{}, code: "SerializationException"},
		"JSON":              {path: encrypt, body: `{"KeyId":"k"}`, code: "SerializationException"},
		"nested too deeply": {path: encrypt, body: "\xa1\x61x" + strings.Repeat("\x81", 1000) + "\x00", code: "SerializationException"},
		"huge length":       {path: encrypt, body: "\xa1\x6bGrantTokens\x9b\x00\x00\x00\x7f\xff\xff\xff\xff", code: "SerializationException"},
		"cut off":           {path: encrypt, body: "\xbf\x65KeyId", code: "SerializationException"},
		"bytes after it":    {path: encrypt, body: "\xa0\xa0", code: "SerializationException"},
		"another protocol":  {path: path + "ListKeys", header: "Smithy-Protocol=rpc-v2-json", body: "", code: "UnknownOperationException", message: noSuchRequest},
		"another type":      {path: encrypt, header: "Content-Type=application/json", body: "{}", code: "UnknownOperationException", message: noSuchRequest},
		"another method":    {method: http.MethodPut, path: path + "ListKeys", body: "", code: "UnknownOperationException", message: noSuchRequest},
		"another path":      {path: "/", body: "", code: "UnknownOperationException", message: noSuchRequest},
		"unknown operation": {path: path + "Uncrypt", body: "", code: "UnknownOperationException", message: "keyward does not have the operation Uncrypt of kms."},
		"unknown service": {
			service: "monitoring", path: "/service/GraniteServiceVersion20100801/operation/ListMetrics", body: "", code: "UnknownOperationException",
			message: "keyward does not serve monitoring, only cloudhsmv2, ec2, iam, kms, sts. To use monitoring at AWS, set AWS_ENDPOINT_URL_KMS instead of AWS_ENDPOINT_URL."},
	} {
		t.Run(name, func(t *testing.T) {
			body, ok := c.body.(string)
			if !ok {
				encoded, err := cbor.Marshal(c.body)
				if err != nil {
					t.Fatal(err)
				}
				body = string(encoded)
			}
			r, err := http.NewRequestWithContext(t.Context(), cmp.Or(c.method, http.MethodPost), w.url+c.path, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Smithy-Protocol", "rpc-v2-cbor")
			r.Header.Set("Content-Type", "application/cbor")
			if name, value, ok := strings.Cut(c.header, "="); ok {
				r.Header.Set(name, value)
			}
			w.sign(t, r, body, cmp.Or(c.service, "kms"), nil)
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = resp.Body.Close() }()
			answer, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Fatal(err)
			}
			var got struct {
				Type    string `cbor:"__type"`
				Message string `cbor:"message"`
			}
			if err := cbor.Unmarshal(answer, &got); err != nil {
				t.Fatalf("%v: %x", err, answer)
			}
			namespace, code, _ := strings.Cut(got.Type, "#")
			if c.code != "" && c.code != "UnknownOperationException" && namespace != "com.amazonaws.kms" {
				t.Errorf("the error has the namespace %q", namespace)
			}
			if code != c.code || got.Message != c.message || (resp.StatusCode == http.StatusOK) != (c.code == "") {
				t.Errorf("%d %+v", resp.StatusCode, got)
			}
			if p := resp.Header.Get("Smithy-Protocol"); p != "rpc-v2-cbor" {
				t.Errorf("the answer has the protocol %q", p)
			}
		})
	}
}
