# The steps of docs/install.md install the archive over earlier programs, and once more over itself.
install -D /usr/bin/false /opt/tandem/bin/node
install -D /usr/bin/false /opt/tandem/bin/registrar
mkdir /archive
cd /archive
tar -xzf /tandem.tar.gz --strip-components 1
. /manual/install-archive
. /manual/install-archive
cd /
rm -r /archive
has_links

PATH=$PATH:/usr/local/bin
start_cluster
