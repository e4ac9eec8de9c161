# Settings of a node. Try them with a whole cluster on this machine:
#
#   tandem local --config examples/node.yaml
#
# or with one node of a cluster that has a registrar:
#
#   tandem start --config examples/node.yaml
#
# Flags and environment variables ($TANDEM_HTTP, $TANDEM_LIMITS_BUFFER, …) override this file.
# "tandem config --config examples/node.yaml" shows the settings in force, and where each comes from.

cluster: nats://127.0.0.1:4222 # NATS of the cluster
realm: default # name of the cluster; several can share a NATS server
http: 127.0.0.1:8080 # the gateway: curl -d '"hello"' http://127.0.0.1:8080/v1/actors/echo/echo
actors: [echo, searcher] # actors that are built into the command

limits:
  max_tasks: 1000 # endpoints that run at once; further callers get an error
  buffer: 64 # messages that may wait for a reader
  max_message: 64MiB # largest argument, result or message of a stream
  cancel_grace: 3s # how long canceled work may take to end
  drain_grace: 30s # how long running work may continue after SIGTERM

# Each pool is an actor of that name. It runs a program, in a process of its own for each worker.
# Canceling a job ends its process and everything that the process started. Canceling the actor
# ("tandem cancel countdown") ends the pool, which then starts again only with its node.
pools:
  # A plain program runs once for each job, and the caller gets its output line by line:
  #   tandem exec countdown -- 5
  countdown:
    command: [sh, -c, 'i=$1; while [ "$i" -gt 0 ]; do echo "$i"; sleep 1; i=$((i-1)); done', countdown]
    protocol: lines
    workers: 4 # jobs at the same time
    queue: 16 # jobs that may wait; further callers get an error
    fair: true # the owners of waiting jobs take turns
    inherit: [PATH] # the only variable of the node that jobs get
    tmp: true # each job runs in an empty directory, which is removed afterwards
    # Without a user of their own, jobs can open every file of the node but its keys. These two settings
    # need Linux and root, or the unit in deploy/systemd. See "Rights of jobs" in docs/pools.md.
    # user: 60800-61099 # each job gets its own id from this range
    # limits: {memory: 64MiB, processes: 16}

  #   tandem exec gzip -i < file > file.gz
  # The shell drops the caller's arguments, which could name any file of the node.
  gzip:
    command: [sh, -c, exec gzip]
    protocol: lines
    inherit: [PATH]

  #   ls *.log | tandem exec compress --each - --send {} --fetch {}.gz
  # It compresses the files that the caller sends, and drops the arguments, too.
  compress:
    command: [sh, -c, exec gzip -r .]
    protocol: lines
    inherit: [PATH]
    accept: {send: true, fetch: true, max_size: 1GiB}

  #   printf 'b\na\n' | tandem exec sort -i
  # Callers choose the arguments, and sort would read or write any file that they name. So a script checks them.
  sort:
    command:
      - sh
      - -c
      - 'for arg; do case $arg in -r|-n|-u) ;; *) echo "sort takes only -r, -n and -u" >&2; exit 2;; esac; done; exec sort "$@"'
      - sort
    protocol: lines
    env: {LC_ALL: C}
    inherit: [PATH]
    tmp: true
    # user: 60800-61099

  # A program that speaks the worker protocol stays for many jobs. "tandem worker helper python > worker.py"
  # writes the library that this one would need, and "tandem worker helper node > worker.cjs" the one for Node.js:
  #
  # images:
  #   command: [python3, images.py]
  #   dir: . # relative to this file
  #   recycle: {jobs: 1000, memory: 2GiB}

# Tools are what agents can use, by the Model Context Protocol at /mcp of the gateway. See docs/agents.md.
tools:
  countdown:
    description: Counts down from the number in its first argument, one number a second.
  sort:
    description: Sorts the lines of stdin. It takes the options of the Unix command sort that the schema lists.
    input:
      properties:
        args: {type: array, items: {enum: [-r, -n, -u]}}
        stdin: {type: string}
