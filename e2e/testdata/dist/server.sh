# The package runs the demo, and the steps of docs/deploy.md make a cluster.
install_package
has_links
test "$(dpkg --listfiles tandem | grep -E '^(/usr(/local)?)?/s?bin/.')" = /usr/bin/tandem
fails systemctl is-active tandem-server tandem-join tandem-registrar tandem-node
mkdir /path
ln -s /usr/bin/sh /usr/bin/sleep /path
env -i HOME=/root PATH=/path /usr/bin/tandem demo

start_cluster
tandem exec sh -- 'cat /proc/self/cgroup' | grep /tandem-join.service/tandem-
tandem exec sh -- 'echo >/dev/nvidia0'
test -z "$(systemctl show -P DeviceAllow tandem-join)"
tandem exec sh -- 'test ! -r /var/lib/tandem/server && test ! -r /etc/tandem/join.env && test -z "$TANDEM_JOIN_TOKEN"'

sed -i 's/^pools: {/&more: {command: [sh, -c], protocol: lines}, /' /etc/tandem/join.yaml
. /manual/reload-pools
soon tandem exec more -- true

# Tokens have the form NAME~SECRET, so this also finds those that the server has made for itself.
{ cat /proc/[0-9]*/cmdline || true; journalctl -u 'tandem-*'; systemctl show tandem-join tandem-server; } >/seen
grep -a tandem-server /seen >/dev/null
printf '%s\n' "$token" "$login" | grep -E '\w~\S{20}'
fails grep -aE '\w~\S{20}' /seen

# An upgrade keeps the settings and restarts nothing. A restart needs no token.
pid=$(systemctl show -P MainPID tandem-join)
install_package | grep 'systemctl restart tandem-join'
test "$(systemctl show -P MainPID tandem-join)" = "$pid"
sed -i /^TANDEM_JOIN_TOKEN/d /etc/tandem/join.env
systemctl restart tandem-server tandem-join
soon tandem exec more -- true

dpkg --force-depends --purge tandem
fails systemctl is-active tandem-server tandem-join
test -z "$(find /etc/systemd /usr/bin -name 'tandem*')"
test ! -e /opt/tandem
test -d /var/lib/tandem/server/keys
