# The units and settings of the last release, installed by hand, work with the package. So do the package's own.
install -m 644 -D -t /etc/tandem /released/node.yaml
install_package
cmp /released/node.yaml /etc/tandem/node.yaml
tandem keys new /etc/tandem/keys
chown -R tandem: /etc/tandem/keys
export TANDEM_KEYS=/etc/tandem/keys

# try DIR starts a registrar and a node with the settings in DIR, and leaves them running.
try() {
	install -m 644 -t /etc/tandem "$1/node.yaml" "$1/registrar.env"
	sed -i s/:7947/:7948/ /etc/tandem/node.yaml
	echo 'pools: {gpu: {command: [sh, -c, "ls /dev; true"], protocol: lines}}' >>/etc/tandem/node.yaml
	systemctl daemon-reload
	systemctl start tandem-registrar tandem-node
	soon tandem actors wait gpu
	tandem exec echo --json '"hello"' | grep hello
}

cp /released/*.service /etc/systemd/system/
try /released
test "$(systemctl show -P FragmentPath tandem-node)" = /etc/systemd/system/tandem-node.service
systemctl stop tandem-node tandem-registrar

rm /etc/systemd/system/tandem-*.service
try /usr/share/tandem
tandem exec gpu | grep nvidia0
test -z "$(systemctl show -P DeviceAllow tandem-node)"
