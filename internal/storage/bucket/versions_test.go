package bucket

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"keyward/internal/keywardtest/must"
)

func entry(kind, name, id string, second int64, latest bool) string {
	return fmt.Sprintf("<%s><Key>prod/%s</Key><VersionId>%s</VersionId><LastModified>%s</LastModified>"+
		"<IsLatest>%v</IsLatest></%[1]s>", kind, name, id, time.Unix(second, 0).UTC().Format(time.RFC3339), latest)
}

const morePages = "<IsTruncated>true</IsTruncated>" +
	"<NextKeyMarker>prod/a</NextKeyMarker><NextVersionIdMarker>a2</NextVersionIdMarker>"

func listVersions(t *testing.T, first, second string) ([]Version, error) {
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		page := first
		if r.URL.Query().Get("version-id-marker") == "a2" {
			page = second
		}
		_, _ = fmt.Fprintf(w, "<ListVersionsResult>%s</ListVersionsResult>", page)
	}).Versions(t.Context())
}

// The second page interleaves versions and delete markers, as S3 does. With version 1.119.0 of the
// SDK's S3 module, the versions before the marker are lost.
func TestVersionsOverTime(t *testing.T) {
	versions := must.Value(listVersions(t,
		entry("DeleteMarker", "a", "-", 5, true)+entry("Version", "a", "a2", 3, false)+morePages,
		entry("Version", "a", "a1", 1, false)+
			// deleted and written again within one second
			entry("Version", "b", "b2", 4, true)+entry("DeleteMarker", "b", "-", 4, false)+
			entry("Version", "b", "b1", 2, false)+
			// two latest versions, as from SeaweedFS
			entry("Version", "c", "c2", 5, true)+entry("Version", "c", "null", 4, true)))(t)

	for second, want := range []string{"", "", "a1", "a1 b1", "a2 b1", "a2 b2 null", "b2 c2"} {
		var ids []string
		for _, v := range versions {
			if v.ExistedAt(time.Unix(int64(second), 0)) {
				ids = append(ids, v.ID)
			}
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("before second %d: got %q, want %q", second, got, want)
		}
	}
}

func TestUnusableVersionLists(t *testing.T) {
	_, err := listVersions(t, morePages, morePages)
	checkError(t, err, "incomplete list")

	_, err = listVersions(t, "<Version><Key>prod/a</Key><Generation>1</Generation></Version>", "")
	if !errors.Is(err, ErrNoVersions) {
		t.Errorf("with generations: %v", err)
	}
}

func TestResumedDownloadKeepsItsVersion(t *testing.T) {
	b := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"1"`)
		http.ServeContent(truncated{w}, r, "", time.Time{}, strings.NewReader(r.URL.Query().Get("versionId")))
	})

	r := must.Value(b.ReadVersion(t.Context(), "f", "a+b/c=="))(t)
	must.Do(t, iotest.TestReader(r, []byte("a+b/c==")), r.Close())
}

func TestNameThatXMLCannotRepresent(t *testing.T) {
	b := serve(t, func(w http.ResponseWriter, r *http.Request) {
		page := entry("Version", "a&#x1;", "1", 1, true)
		if r.URL.Query().Get("encoding-type") == "url" {
			page = "<EncodingType>url</EncodingType>" + entry("Version", "a%01", "1", 1, true)
		}
		_, _ = fmt.Fprintf(w, "<ListVersionsResult>%s</ListVersionsResult>", page)
	})

	if got := must.Value(b.Versions(t.Context()))(t); len(got) != 1 || got[0].Name != "a\x01" {
		t.Errorf("got %+v", got)
	}
}
