# The archives and the Debian packages. tools/dist/build fills in the platforms, and makes the files in dist/work/share.
version: 2
project_name: tandem
dist: dist/work/goreleaser

snapshot:
  version_template: "{{ .Env.VERSION }}"

builds:
  - &command
    id: tandem
    main: ./cmd/tandem
    binary: tandem
    targets: [PLATFORMS]
    env: [CGO_ENABLED=0]
    flags: [-trimpath]
    # The tag leaves out a debug page of gRPC that Tandem never serves, and then the linker can drop unused methods. With it
    # and without cgo, the command is an eighth smaller and starts 2 ms sooner, and a server takes 5 MB less memory.
    tags: [grpcnotrace]
    ldflags: [-s -w]
    mod_timestamp: "{{ .Env.SOURCE_DATE_EPOCH }}"
  - {<<: *command, id: shim, main: ./cmd/shim, binary: shim}

archives:
  - name_template: "tandem_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    ids: [tandem]
    wrap_in_directory: true
    builds_info: &program {owner: root, group: root, mode: 0755, mtime: "{{ .Env.COMMIT_DATE }}"}
    files:
      # These stay out of PATH, where node is that of Node.js.
      - {src: dist/work/share/libexec/*, dst: libexec, strip_parent: true, info: *program}
      - {src: "dist/work/goreleaser/shim_{{ .Os }}_{{ .Arch }}_*/shim", dst: libexec, strip_parent: true, info: *program}
      - {src: CHANGELOG.md, info: &text {owner: root, group: root, mode: 0644, mtime: "{{ .Env.COMMIT_DATE }}"}}
      - {src: dist/work/share/licenses/*, dst: ., strip_parent: true, info: *text}
      - {src: dist/work/share/completions/*, dst: completions, strip_parent: true, info: *text}
      - {src: deploy/systemd/*, dst: systemd, strip_parent: true, info: *text}

nfpms:
  - formats: [deb]
    file_name_template: "tandem_{{ .Version }}_{{ .Arch }}"
    description: |-
      Run work on other machines, and stop it reliably
      Tandem is a distributed actor cluster. This package has the command tandem,
      and units for systemd. It starts no service.
    homepage: https://github.com/tandem-actors/tandem
    maintainer: The Tandem authors <https://github.com/tandem-actors/tandem/issues>
    license: Apache-2.0
    section: net
    mtime: "{{ .Env.COMMIT_DATE }}"
    dependencies: [systemd | systemd-standalone-sysusers]
    bindir: /opt/tandem/bin # The units of all releases look there.
    contents:
      - {src: /opt/tandem/bin/tandem, dst: /usr/bin/tandem, type: symlink, file_info: &link {mode: 0777}}
      - {src: tandem, dst: /opt/tandem/bin/node, type: symlink, file_info: *link}
      - {src: tandem, dst: /opt/tandem/bin/registrar, type: symlink, file_info: *link}
      - {src: deploy/systemd/*.service, dst: /usr/lib/systemd/system/, file_info: &file {mode: 0644}}
      - {src: deploy/systemd/tandem.sysusers, dst: /usr/lib/sysusers.d/tandem.conf, file_info: *file}
      - {src: deploy/systemd/join.yaml, dst: /etc/tandem/join.yaml, type: config, file_info: *file}
      # They take a token, so only root may read them.
      - {src: deploy/systemd/join.env, dst: /etc/tandem/join.env, type: config, file_info: {mode: 0600}}
      - {src: deploy/systemd/server.env, dst: /etc/tandem/server.env, type: config, file_info: {mode: 0600}}
      - {src: deploy/systemd/node.yaml, dst: /usr/share/tandem/node.yaml, file_info: *file}
      - {src: deploy/systemd/registrar.env, dst: /usr/share/tandem/registrar.env, file_info: *file}
      - {src: dist/work/share/completions/tandem.bash, dst: /usr/share/bash-completion/completions/tandem, file_info: *file}
      - {src: dist/work/share/completions/tandem.zsh, dst: /usr/share/zsh/vendor-completions/_tandem, file_info: *file}
      - {src: dist/work/share/completions/tandem.fish, dst: /usr/share/fish/vendor_completions.d/tandem.fish, file_info: *file}
      - {src: LICENSE, dst: /usr/share/doc/tandem/copyright, file_info: *file}
      - {src: dist/work/share/licenses/THIRD_PARTY_LICENSES, dst: /usr/share/doc/tandem/THIRD_PARTY_LICENSES, file_info: *file}
      - {src: CHANGELOG.md, dst: /usr/share/doc/tandem/CHANGELOG.md, file_info: *file}
    scripts:
      postinstall: deploy/debian/postinst
      preremove: deploy/debian/prerm
      postremove: deploy/debian/postrm

checksum:
  disable: true # tools/dist/build makes one list for all files.
changelog:
  disable: true
release:
  disable: true
