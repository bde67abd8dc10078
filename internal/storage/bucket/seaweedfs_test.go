//go:build long

package bucket

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
)

func TestSeaweedFS(t *testing.T) {
	ctx := t.Context()
	server := s3test.Start(t)
	b := must.Value(Open("s3://backups/site a+é/prod", server.ConfigFile, noEnv))(t)

	large := make([]byte, 2*minPartSize+1)
	must.Get(rand.Read(large))
	roundTrip := func(t *testing.T, b *Bucket) {
		for name, data := range map[string][]byte{"empty": nil, "large": large, "sub/f": large[:9]} {
			size := int64(len(data))
			must.Do(t, b.Write(ctx, name, bytes.NewReader(data), size))

			object := must.Value(b.Stat(ctx, name))(t)
			if object.Size != size || !bytes.Equal(must.Value(readAll(t, b, name))(t), data) {
				t.Errorf("%s changed", name)
			}
		}

		if names := must.Value(b.List(ctx))(t); !slices.Equal(names, []string{"empty", "large"}) {
			t.Errorf("listed %q", names)
		}
	}
	roundTrip(t, b)

	t.Run("Object Lock", func(t *testing.T) {
		create := &s3.CreateBucketInput{Bucket: new("locked"), ObjectLockEnabledForBucket: new(true)}
		must.Value(b.client.CreateBucket(ctx, create))(t)
		roundTrip(t, must.Get(Open("s3://locked", server.ConfigFile, noEnv)))
	})

	t.Run("missing", func(t *testing.T) {
		must.Do(t, b.Remove(ctx, "empty"))
		checkError(t, b.Write(ctx, "partial", bytes.NewReader(large), 3*minPartSize), "reading")
		for _, name := range []string{"empty", "partial"} {
			if _, err := b.Stat(ctx, name); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: %v", name, err)
			}
		}

		missing := must.Get(Open("s3://missing", server.ConfigFile, noEnv))
		_, err := missing.List(ctx)
		checkError(t, err, "the bucket does not exist")
		_, err = missing.Stat(ctx, "f")
		checkError(t, err, "the bucket does not exist")
	})

	t.Run("credentials", func(t *testing.T) {
		reader := must.Get(Open(b.URL(""), server.ReadOnlyConfigFile, noEnv))
		must.Value(reader.List(ctx))(t)
		must.Value(readAll(t, reader, "sub/f"))(t)
		checkError(t, reader.Write(ctx, "f", strings.NewReader("a"), 1), "permission denied")
		checkError(t, reader.Write(ctx, "f", bytes.NewReader(large), 1<<20), "permission denied")
		checkError(t, reader.Remove(ctx, "large"), "permission denied")

		checkAllFail(t, open(t, server.Endpoint, ""), "InvalidAccessKeyId")
		checkAllFail(t, open(t, server.Endpoint, "AWS_ACCESS_KEY_ID=writer"), "incorrect or expired")
	})

	t.Run("outage", func(t *testing.T) {
		r := must.Value(b.Read(ctx, "large"))(t)
		server.Down()
		checkAllFail(t, b, "connection refused")

		server.Up()
		if !bytes.Equal(must.Value(io.ReadAll(r))(t), large) {
			t.Error("the resumed download differs")
		}
		must.Do(t, r.Close())
	})
}
