# The steps of docs/deploy.md serve a Python app, whose jobs cannot read the keys. It runs as root, in a container with systemd.
export HOME=/root PATH=/opt/tandem/bin:/usr/sbin:/usr/bin
trap '[ $? = 0 ] || journalctl --no-pager -n 60 -u "tandem-*"' EXIT

# soon COMMAND... repeats a command until it succeeds, for about a minute.
soon() {
	for _ in $(seq 60); do
		"$@" && return
		sleep 1
	done
	return 1
}

# job SCRIPT runs a script in a worker of the app.
job() { /opt/images/venv/bin/python -c 'import sys, tandem; tandem.Client().call("images/shell", {"script": sys.argv[1]}, timeout=30)' "$1"; }

mkdir -p /root /mnt/later
echo 127.0.0.1 localhost tandem >/etc/hosts
echo 10.0.0.1 a.example >>/etc/hosts
ip addr add 10.0.0.1 dev lo
mknod -m 666 /dev/nvidia0 c 1 3 # It stands for a GPU.
systemd-sysusers /deploy/tandem.sysusers
cp /deploy/*.service /etc/systemd/system/
install -m 644 -D -t /etc/tandem /deploy/join.yaml
install -m 600 -t /etc/tandem /deploy/join.env /deploy/server.env
systemctl daemon-reload

# A Python that has moved no longer finds its own shared library, and would load that of the system's Python.
mkdir /opt/lib && find /opt/python/lib -maxdepth 1 -name 'libpython3.*.so.*' -exec cp {} /opt/lib \;
echo /opt/lib >/etc/ld.so.conf && ldconfig -X
/opt/python/bin/python3 -m venv --without-pip /opt/images/venv
packages=$(echo /opt/images/venv/lib/python3*/site-packages)
echo /opt/packages >"$packages/test.pth"
cp -r /test/tandem "$packages"
cp /test/worker/worker.py "$packages/tandem"
cp /test/images.py /opt/images

echo 'OPTIONS="--advertise=10.0.0.1"' >>/etc/tandem/server.env
systemctl start tandem-server
token=$(soon tandem token join -o name)
soon tandem login 10.0.0.1 --token "$(tandem token login alice -o name)"

sed "s/…/$token/" /manual/join.env >>/etc/tandem/join.env
echo 'pools: {who: {command: [id, -u], protocol: lines, user: 60800-61099, tmp: true, workers: 1}}' >>/etc/tandem/join.yaml
systemctl start tandem-join
soon job 'cat ~/model && echo >/dev/nvidia0'
tandem exec who | grep '^6'
test -s /var/lib/tandem/join/keys/node
node=/proc/$(systemctl show -P MainPID tandem-join)
key=/var/lib/tandem/join/keys/node
job "test -z \"\$(cat $key /proc/*/root$key $node/environ /etc/tandem/join.env)\$TANDEM_JOIN_TOKEN\""
job 'test ! -r /var/lib/tandem/server && test ! -r /etc/tandem/join.env'
journalctl -u tandem-join >/log
test "$(grep -c '"level":"WARN"' /log)" = 0

mount -t tmpfs later /mnt/later
echo >/mnt/later/file
job 'test -f /mnt/later/file'

echo 'open(Path.home() / "reloaded", "w").close()' >>/opt/images/images.py
. /manual/reload-code
soon job 'test -f ~/reloaded'

# Without the cover, jobs still get none of the node's capabilities.
echo TANDEM_HIDE_KEYS=false >>/etc/tandem/join.env
systemctl restart tandem-join
soon job "test -s $key"

# A machine that is refused waits before its next try.
systemctl stop tandem-join
rm -r /var/lib/tandem/join
tandem token revoke "$token"
systemctl start tandem-join
is_refused() { test "$(systemctl show -P ExecMainStatus tandem-join)" = 7; }
soon is_refused
sleep 5
test "$(systemctl show -P NRestarts tandem-join)" = 0
