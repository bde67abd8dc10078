package main

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the ID of the user and group that keyward runs as in a container. Distroless images use the same.
const user = 65532

// image is a container image for one system.
type image struct {
	v1.Image
	platform v1.Platform
}

// image makes a container image with one layer.
func (r *release) image(b binary) (image, error) {
	packed, err := r.tarGz(r.imageFiles(b))
	if err != nil {
		return image{}, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(packed)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return image{}, err
	}

	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	base, err = mutate.ConfigFile(base, &v1.ConfigFile{
		Created: v1.Time{Time: r.made}, OS: b.os, Architecture: b.arch, Config: r.containerConfig(),
		RootFS: v1.RootFS{Type: "layers"},
	})
	if err != nil {
		return image{}, err
	}

	// Registries show the annotations, and engines the configuration's labels.
	annotated := mutate.Annotations(base, r.labels()).(v1.Image)
	history := v1.History{Created: v1.Time{Time: r.made}}
	complete, err := mutate.Append(annotated, mutate.Addendum{Layer: layer, History: history})
	return image{complete, v1.Platform{OS: b.os, Architecture: b.arch}}, err
}

// imageFiles returns all that keyward needs. The certificate authorities are for identity providers, /tmp is for `keyward demo`, and
// /var/tmp for backups. A new volume inherits the owner and the mode of /keyward-data.
func (r *release) imageFiles(b binary) []file {
	return []file{
		{name: "usr/bin/keyward", mode: 0o755, data: b.program},
		{name: "keyward-data/", mode: 0o700, owner: user},
		{name: "tmp/", mode: 0o1777},
		{name: "var/tmp/", mode: 0o1777},
		{name: "etc/passwd", mode: 0o644, data: fmt.Appendf(nil, "root:x:0:0::/:/nologin\nkeyward:x:%[1]d:%[1]d::/:/nologin\n", user)},
		{name: "etc/group", mode: 0o644, data: fmt.Appendf(nil, "root:x:0:\nkeyward:x:%d:\n", user)},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: authorities()},
		{name: "licenses/LICENSE", mode: 0o644, data: r.license},
		{name: "licenses/LICENSES-OF-LIBRARIES", mode: 0o644, data: append(licenses(b.components...), r.authorities.notices...)},
	}
}

// containerConfig says how to start a container. A loopback address would be useless there, and all others need TLS.
func (r *release) containerConfig() v1.Config {
	return v1.Config{
		User:         fmt.Sprintf("%[1]d:%[1]d", user),
		ExposedPorts: map[string]struct{}{"4766/tcp": {}},
		Volumes:      map[string]struct{}{"/keyward-data": {}},
		WorkingDir:   "/", // so that ./keyward-data, the default of --data, is the volume
		Entrypoint:   []string{"/usr/bin/keyward"},
		Cmd:          []string{"up", "--listen=0.0.0.0:4766", "--tls-self-signed"},
		Labels:       r.labels(),
	}
}

// labels returns the keys of OCI's "Annotations" that apply. Those for URLs are missing, because keyward has no public address.
func (r *release) labels() map[string]string {
	return map[string]string{
		oci.AnnotationTitle:       "keyward",
		oci.AnnotationDescription: description,
		oci.AnnotationAuthors:     authors,
		oci.AnnotationLicenses:    ownLicense,
		oci.AnnotationVersion:     r.version,
		oci.AnnotationRevision:    r.commit,
		oci.AnnotationCreated:     r.made.Format(time.RFC3339),
	}
}

// authorities returns Mozilla's certificate authorities in PEM.
func authorities() []byte {
	var all bytes.Buffer
	for root := range bundle.Roots() {
		if root.Constraint == nil { // a file cannot express constraints
			_ = pem.Encode(&all, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}) // a buffer accepts everything
		}
	}
	return all.Bytes()
}

// layout packs images for different systems under one name, as a tar file in the format of OCI's "Image Layout Specification".
func (r *release) layout(name string, images ...image) (_ artefact, err error) {
	var all []mutate.IndexAddendum
	for _, i := range images {
		all = append(all, mutate.IndexAddendum{Add: i.Image, Descriptor: v1.Descriptor{Platform: &i.platform}})
	}
	top := all[0]
	if len(images) > 1 {
		top = mutate.IndexAddendum{Add: mutate.AppendManifests(empty.Index, all...)}
	}
	top.Annotations = map[string]string{
		oci.AnnotationRefName:      r.number,
		"io.containerd.image.name": "docker.io/library/" + r.tag(), // the full form of Docker's short names
	}

	// The library writes layouts only to disk.
	dir, err := os.MkdirTemp("", "keyward-image")
	if err != nil {
		return artefact{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if _, err := layout.Write(dir, mutate.AppendManifests(empty.Index, top)); err != nil {
		return artefact{}, err
	}

	var contents []file
	err = fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(os.DirFS(dir), path)
		contents = append(contents, file{name: path, mode: 0o644, data: data})
		return err
	})
	if err != nil {
		return artefact{}, err
	}

	if len(images) == 1 {
		manifest, err := r.dockerManifest(images[0])
		if err != nil {
			return artefact{}, err
		}
		contents = append(contents, file{name: "manifest.json", mode: 0o644, data: manifest})
	}
	data, err := r.tar(contents)
	return artefact{name, data}, err
}

// dockerManifest returns manifest.json, which Docker's own image store reads instead of index.json. The file cannot say
// which image is for which system, so only layouts with a single image have it.
func (r *release) dockerManifest(i image) ([]byte, error) {
	manifest, err := i.Manifest()
	if err != nil {
		return nil, err
	}
	return json.Marshal(tarball.Manifest{{
		Config:   "blobs/sha256/" + manifest.Config.Digest.Hex,
		RepoTags: []string{r.tag()},
		Layers:   []string{"blobs/sha256/" + manifest.Layers[0].Digest.Hex},
	}})
}

// tag is the image's name. It has the release's number also between releases, because the manual's commands name it.
func (r *release) tag() string { return "keyward:" + r.number }
