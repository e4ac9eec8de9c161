# The package replaces that of the last release, in which node and registrar are files, while its services run.
dpkg --force-depends --install /earlier.deb
test ! -L /opt/tandem/bin/node
tandem keys new /etc/tandem/keys
chown -R tandem: /etc/tandem/keys
export TANDEM_KEYS=/etc/tandem/keys
cp /usr/share/tandem/node.yaml /usr/share/tandem/registrar.env /etc/tandem
sed -i s/:7947/:7948/ /etc/tandem/node.yaml
echo 'pools: {say: {command: [echo], protocol: lines}}' >>/etc/tandem/node.yaml
systemctl start tandem-registrar tandem-node
id=$(soon tandem exec -d say -- before)
tandem wait "$id"

install_package | grep 'systemctl restart tandem-node'
has_links
tandem exec say -- old | grep old
systemctl reload tandem-node
for unit in tandem-registrar tandem-node; do
	systemctl restart $unit
	test "$(readlink "/proc/$(systemctl show -P MainPID $unit)/exe")" = /opt/tandem/bin/tandem
	soon tandem exec say -- $unit
done
tandem logs "$id" | grep before

# On the way back, no file is written through a link.
dpkg --force-depends --install /earlier.deb
test ! -L /opt/tandem/bin/node
tandem server --help >/dev/null
