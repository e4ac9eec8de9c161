# /etc/tandem/join.yaml. See examples/node.yaml in the source for more settings.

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
