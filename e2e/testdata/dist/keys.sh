# The steps of "With your own keys" in docs/deploy.md make a cluster with TLS. One registrar has all three addresses.
install_package
ip addr add 10.0.0.2 dev lo
ip addr add 10.0.0.3 dev lo
. /manual/new-keys
(cd /etc/tandem && . /manual/certify)
. /manual/give-keys
cp /usr/share/tandem/node.yaml /usr/share/tandem/registrar.env /etc/tandem
sed -i s/:7947/:7948/ /etc/tandem/node.yaml
. /manual/start-registrar
soon tandem exec echo --keys /etc/tandem/keys --json '"hello"'
