package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"time"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the ID of the user and group that keyward runs as in a container. Distroless images use the same.
const user = 65532

// image is a container image for one system.
type image struct {
	descriptor              oci.Descriptor // of the manifest
	manifest, config, layer []byte
}

// image makes a container image with one layer.
func (r *release) image(b binary) (image, error) {
	files, err := r.tar(r.imageFiles(b))
	if err != nil {
		return image{}, err
	}
	layer, err := compress(files, gzip.DefaultCompression)
	if err != nil {
		return image{}, err
	}
	platform := oci.Platform{OS: b.os, Architecture: b.arch}
	config, err := json.Marshal(oci.Image{
		Created:  &r.made,
		Platform: platform,
		Config:   r.containerConfig(),
		RootFS:   oci.RootFS{Type: "layers", DiffIDs: []digest.Digest{digest.FromBytes(files)}},
	})
	if err != nil {
		return image{}, err
	}
	manifest, err := json.Marshal(oci.Manifest{
		Versioned:   specs.Versioned{SchemaVersion: 2},
		MediaType:   oci.MediaTypeImageManifest,
		Config:      describeBlob(oci.MediaTypeImageConfig, config),
		Layers:      []oci.Descriptor{describeBlob(oci.MediaTypeImageLayerGzip, layer)},
		Annotations: r.labels(), // registries show these, and engines the configuration's labels
	})
	if err != nil {
		return image{}, err
	}
	descriptor := describeBlob(oci.MediaTypeImageManifest, manifest)
	descriptor.Platform = &platform
	return image{descriptor, manifest, config, layer}, nil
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
func (r *release) containerConfig() oci.ImageConfig {
	return oci.ImageConfig{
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

func describeBlob(mediaType string, data []byte) oci.Descriptor {
	return oci.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
}

// layout packs images for different systems under one name, as a tar file in the format of OCI's "Image Layout Specification".
func (r *release) layout(name string, images ...image) (artefact, error) {
	var blobs []file
	add := func(data []byte) string {
		path := "blobs/sha256/" + digest.FromBytes(data).Encoded()
		blobs = append(blobs, file{name: path, mode: 0o644, data: data})
		return path
	}
	var descriptors []oci.Descriptor
	var forDocker []dockerImage
	for _, i := range images {
		add(i.manifest)
		forDocker = append(forDocker, dockerImage{Config: add(i.config), Layers: []string{add(i.layer)}, RepoTags: []string{r.tag()}})
		descriptors = append(descriptors, i.descriptor)
	}
	top := descriptors[0]
	if len(images) > 1 {
		index, err := json.Marshal(indexOf(descriptors...))
		if err != nil {
			return artefact{}, err
		}
		add(index)
		top = describeBlob(oci.MediaTypeImageIndex, index)
	}
	top.Annotations = map[string]string{
		oci.AnnotationRefName:      r.number,
		"io.containerd.image.name": "docker.io/library/" + r.tag(), // the full form of Docker's short names
	}
	index, err := json.Marshal(indexOf(top))
	if err != nil {
		return artefact{}, err
	}
	contents := append(blobs,
		file{name: oci.ImageLayoutFile, mode: 0o644, data: []byte(`{"imageLayoutVersion":"1.0.0"}`)},
		file{name: oci.ImageIndexFile, mode: 0o644, data: index})
	if len(images) == 1 {
		manifest, err := json.Marshal(forDocker)
		if err != nil {
			return artefact{}, err
		}
		contents = append(contents, file{name: "manifest.json", mode: 0o644, data: manifest})
	}
	data, err := r.tar(contents)
	return artefact{name, data}, err
}

// dockerImage is an entry of manifest.json, which Docker's own image store reads instead of index.json. The file cannot say
// which image is for which system, so only layouts with a single image have it.
type dockerImage struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// tag is the image's name. It has the release's number also between releases, because the manual's commands name it.
func (r *release) tag() string { return "keyward:" + r.number }

func indexOf(descriptors ...oci.Descriptor) oci.Index {
	return oci.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: oci.MediaTypeImageIndex, Manifests: descriptors}
}
