# packaging/dist runs nFPM in a directory with this directory's files, quire, the licences and links/.
name: quire
arch: ${ARCH}
version: ${VERSION}
section: net
maintainer: The Quire authors
description: Kafka broker and command-line tools in one binary
license: Apache-2.0
umask: 0o022
contents:
  - {src: quire, dst: /usr/bin/quire}
  - {src: links, dst: /usr/lib/quire/bin, type: tree}
  - {src: quire.service, dst: /usr/lib/systemd/system/quire.service, file_info: {mode: 0o644}}
  - {src: LICENSE, dst: /usr/share/doc/quire/copyright, file_info: {mode: 0o644}}
  - {src: THIRD_PARTY_NOTICES.txt, dst: /usr/share/doc/quire/THIRD_PARTY_NOTICES.txt, file_info: {mode: 0o644}}
  - {src: server.properties, dst: /etc/quire/server.properties, type: config|noreplace, file_info: {group: quire, mode: 0o640}}
  - {dst: /var/lib/quire, type: dir, file_info: {owner: quire, group: quire, mode: 0o750}}
scripts:
  preinstall: preinstall
  postinstall: reload
  preremove: preremove
  postremove: reload
rpm:
  buildhost: localhost # or two machines would build different files
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [/usr/sbin/useradd]
    provides: [user(quire), group(quire)]
