package main

import (
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"fmt"
	"path"
	"strings"
	"time"
)

// debianPackage makes the package for Debian and Ubuntu. A package is an ar archive of a version, control files and content
// (deb(5)).
func (r *release) debianPackage(b binary) (artefact, error) {
	name := fmt.Sprintf("keyward_%s_%s.deb", r.version, b.arch) // Debian and Go have the same names for amd64 and arm64
	content, err := r.debianContent(b)
	if err != nil {
		return artefact{name: name}, err
	}
	data, err := r.tarGz(content)
	if err != nil {
		return artefact{name: name}, err
	}
	control, err := r.tarGz([]file{
		{name: "control", mode: 0o644, data: r.debianControl(b, content)},
		{name: "conffiles", mode: 0o644, data: conffiles(content)},
		{name: "md5sums", mode: 0o644, data: checksums(content)},
		{name: "postinst", mode: 0o755, data: embedded("postinst")},
		{name: "prerm", mode: 0o755, data: embedded("prerm")},
		{name: "postrm", mode: 0o755, data: embedded("postrm")},
	})
	if err != nil {
		return artefact{name: name}, err
	}
	return artefact{name, r.ar([]file{
		{name: "debian-binary", data: []byte("2.0\n")},
		{name: "control.tar.gz", data: control},
		{name: "data.tar.gz", data: data},
	})}, nil
}

func (r *release) debianContent(b binary) ([]file, error) {
	const doc = "usr/share/doc/keyward/"
	manual, err := compress(r.manual, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	changes, err := compress(r.debianChanges(), gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	content := []file{
		{name: "usr/bin/keyward", mode: 0o755, data: b.program},
		{name: "usr/bin/keyward-device", mode: 0o755, data: b.device},
		{name: "usr/lib/keyward/" + libraryName, mode: 0o644, data: b.library},
		{name: "usr/lib/systemd/system/keyward.service", mode: 0o644, data: embedded("keyward.service")},
		{name: "usr/lib/systemd/system/keyward-node.service", mode: 0o644, data: embedded("keyward-node.service")},
		{name: "usr/lib/systemd/system/keyward-xks-proxy.service", mode: 0o644, data: embedded("keyward-xks-proxy.service")},
		{name: "usr/lib/systemd/system/keyward-continuous-backup.service", mode: 0o644, data: embedded("keyward-continuous-backup.service")},
		{name: "usr/lib/systemd/system/keyward-backup.service", mode: 0o644, data: embedded("keyward-backup.service")},
		{name: "usr/lib/systemd/system/keyward-backup.timer", mode: 0o644, data: embedded("keyward-backup.timer")},
		{name: "usr/lib/systemd/system/keyward-events.service", mode: 0o644, data: embedded("keyward-events.service")},
		{name: "usr/lib/systemd/system/keyward-node-events.service", mode: 0o644, data: embedded("keyward-node-events.service")},
		{name: "usr/lib/systemd/system/keyward-node-continuous-backup.service", mode: 0o644, data: embedded("keyward-node-continuous-backup.service")},
		{name: "usr/lib/systemd/system/keyward-node-backup.service", mode: 0o644, data: embedded("keyward-node-backup.service")},
		{name: "usr/lib/systemd/system/keyward-node-backup.timer", mode: 0o644, data: embedded("keyward-node-backup.timer")},
		{name: "usr/share/keyward/systemd/device.conf", mode: 0o644, data: embedded("device.conf")},
		{name: "usr/share/keyward/systemd/tpm.conf", mode: 0o644, data: embedded("tpm.conf")},
		{name: "etc/default/keyward", mode: 0o644, data: embedded("default")},
		{name: "etc/default/keyward-backup", mode: 0o644, data: embedded("default-backup")},
		{name: "etc/logrotate.d/keyward", mode: 0o644, data: embedded("logrotate")},
		{name: "etc/needrestart/conf.d/keyward.conf", mode: 0o644, data: embedded("needrestart.conf")},
		{name: "usr/share/man/man1/keyward.1.gz", mode: 0o644, data: manual},
		{name: "usr/share/bash-completion/completions/keyward", mode: 0o644, data: r.completions["bash"]},
		{name: "usr/share/zsh/vendor-completions/_keyward", mode: 0o644, data: r.completions["zsh"]},
		{name: "usr/share/fish/vendor_completions.d/keyward.fish", mode: 0o644, data: r.completions["fish"]},
		{name: "usr/share/lintian/overrides/keyward", mode: 0o644, data: embedded("lintian-overrides")},
		// /etc/default/keyward-backup refers to this path. Changing a conffile would make upgrades prompt.
		{name: doc + "docs/backup.md", mode: 0o777, link: "operations/backup.md"},
		{name: doc + "LICENSE", mode: 0o777, link: "copyright"}, // the README links to it
		{name: doc + "changelog.gz", mode: 0o644, data: changes},
		{name: doc + "copyright", mode: 0o644, data: bytes.Join([][]byte{embedded("copyright"), licenses(b.components...)}, nil)},
	}
	for _, page := range r.pages {
		name := doc + page.name
		if path.Dir(page.name) == "docs" && path.Ext(page.name) != ".md" { // alert rules, dashboards and schemas
			// Programs must not need files in /usr/share/doc (Debian Policy, "Additional documentation").
			name = "usr/share/keyward/" + path.Base(page.name)
			content = append(content, file{name: doc + page.name, mode: 0o777, link: "../../../keyward/" + path.Base(page.name)})
		}
		content = append(content, file{name: name, mode: 0o644, data: page.data})
	}
	return content, nil
}

func (r *release) debianControl(b binary, content []file) []byte {
	size := 0
	for _, f := range content {
		size += len(f.data)
	}
	return fmt.Appendf(nil, `Package: keyward
Version: %s
Architecture: %s
Maintainer: %s
Installed-Size: %d
Depends: adduser, logrotate
Recommends: ca-certificates, libc6 (>= 2.%d)
Suggests: awscli
Section: admin
Priority: optional
Description: key management service that is compatible with AWS KMS
 Programs that use AWS KMS, such as the AWS CLI, the SDKs, Terraform and SOPS,
 work with keyward once their endpoint is changed. Keys can be in custom key
 stores, which are clusters of HSMs. These HSMs are software: processes that
 behave like hardware security modules.
`, r.debianVersion(), b.arch, r.author, size/1024, glibcMinor)
}

// debianChanges returns the changelog in Debian's format. It points to CHANGELOG.md, which is in the package too.
func (r *release) debianChanges() []byte {
	return fmt.Appendf(nil, "keyward (%s) unstable; urgency=medium\n\n  * CHANGELOG.md lists the changes.\n\n -- %s  %s\n",
		r.debianVersion(), r.author, r.made.Format(time.RFC1123Z))
}

// conffiles lists the files in /etc, whose local changes dpkg must preserve.
func conffiles(content []file) []byte {
	var list bytes.Buffer
	for _, f := range content {
		if strings.HasPrefix(f.name, "etc/") {
			fmt.Fprintf(&list, "/%s\n", f.name)
		}
	}
	return list.Bytes()
}

func checksums(content []file) []byte {
	var sums bytes.Buffer
	for _, f := range content {
		if !strings.HasPrefix(f.name, "etc/") && f.link == "" { // dpkg has its own checksums of configuration files
			fmt.Fprintf(&sums, "%x  %s\n", md5.Sum(f.data), f.name)
		}
	}
	return sums.Bytes()
}

// ar packs files as ar(5) describes.
func (r *release) ar(files []file) []byte {
	var out bytes.Buffer
	out.WriteString("!<arch>\n")
	for _, f := range files {
		fmt.Fprintf(&out, "%-16s%-12d%-6d%-6d%-8o%-10d`\n", f.name, r.made.Unix(), 0, 0, 0o100644, len(f.data))
		out.Write(f.data)
		if len(f.data)%2 == 1 {
			out.WriteByte('\n')
		}
	}
	return out.Bytes()
}
