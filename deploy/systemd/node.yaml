# /etc/tandem/node.yaml. See examples/node.yaml in the source for more settings.

# The NATS servers of all registrars. A node needs one of them to start, and learns of the others.
cluster: nats://10.0.0.1:4222,nats://10.0.0.2:4222,nats://10.0.0.3:4222
# After a power failure, the registrars may start later than this machine.
join_timeout: 2m
# The gateway, for programs on this machine.
http: 127.0.0.1:8080
# The address of this machine, for the membership of all processes. Next to a registrar, use another port, like 7948.
ring: 10.0.0.4:7947
# Other nodes connect to this port directly, at the address above.
direct: 0.0.0.0:7949
actors: [echo]
limits:
  # How long running jobs may go on when the node is stopped or restarted. Other nodes take new work meanwhile.
  drain_grace: 1h

# Without a user, the jobs of a pool run as tandem, and can signal the node and each other.
# pools:
#   resize:
#     command: [/opt/resize/worker]
#     workers: 4
#     user: 60800-61099 # ids that no account has; each worker gets its own
#     inherit: [PATH, LANG]
#     tmp: true
#     limits: {memory: 1GiB, processes: 256}
