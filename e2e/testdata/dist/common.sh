# What the scripts of TestDist_runsUnderSystemd share. They run as root, in a container with systemd.
export HOME=/root PATH=/usr/sbin:/usr/bin
trap '[ $? = 0 ] || journalctl --no-pager -n 60 -u "tandem-*"' EXIT
mkdir -p /root /var/lib/dpkg
echo 127.0.0.1 localhost tandem >/etc/hosts
echo 10.0.0.1 a.example >>/etc/hosts
ip addr add 10.0.0.1 dev lo
ip addr add 10.0.0.4 dev lo

# This stands for a GPU. It is the device of /dev/null, which a container may use.
mknod -m 666 /dev/nvidia0 c 1 3

# The database of dpkg is empty here, so it does not know that systemd is installed.
install_package() { dpkg --force-depends --install /tandem.deb; }

# fails COMMAND... is "!", for which "sh -e" would not stop.
fails() { if "$@"; then return 1; fi; }

# soon COMMAND... repeats a command until it succeeds, for about a minute.
soon() {
	for _ in $(seq 60); do
		"$@" && return
		sleep 1
	done
	return 1
}

# has_links checks that node and registrar are links to tandem, and that it acts by their names.
has_links() {
	test "$(readlink /opt/tandem/bin/node)" = tandem
	test "$(readlink /opt/tandem/bin/registrar)" = tandem
	/opt/tandem/bin/node run --help | grep 'node run'
	/opt/tandem/bin/registrar serve --help | grep -e --gossip
}

# start_cluster follows docs/deploy.md for a server and a machine with the pool sh. It sets $token and $login.
start_cluster() {
	. /manual/start-server >/printed
	token=$(head -n 1 /printed)
	login=$(sed -n 's/^tandem login .* --token //p' /printed)
	eval "$(tail -n 1 /printed)"

	# The page says to leave these parts out without a Python app.
	head -n -2 /manual/join.env | sed "s/ --app=[^\"]*//; s/…/$token/" >>/etc/tandem/join.env
	echo 'pools: {sh: {command: [sh, -c], protocol: lines}}' >>/etc/tandem/join.yaml
	. /manual/start-join
	soon tandem exec sh -- true
}
