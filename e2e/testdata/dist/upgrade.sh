# The package replaces that of the last release, as docs/upgrades.md says.
dpkg --force-depends --install /earlier.deb
tandem keys new /etc/tandem/keys
chown -R tandem: /etc/tandem/keys
export TANDEM_KEYS=/etc/tandem/keys
cp /usr/share/tandem/node.yaml /usr/share/tandem/registrar.env /etc/tandem
sed -i s/:7947/:7948/ /etc/tandem/node.yaml
echo 'pools: {say: {command: [echo], protocol: lines}}' >>/etc/tandem/node.yaml
systemctl start tandem-registrar tandem-node
id=$(soon tandem exec -d say -- before)
tandem wait "$id"

# Installing restarts nothing, and names the services that are not updated yet.
install_package | grep tandem-node
has_links
systemctl stop tandem-node
systemctl stop tandem-registrar
for unit in tandem-registrar tandem-node; do
	systemctl start $unit
	test "$(readlink "/proc/$(systemctl show -P MainPID $unit)/exe")" = /opt/tandem/bin/tandem
done
soon tandem exec say -- after
tandem logs "$id" | grep before
