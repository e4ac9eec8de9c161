# A pool of Python workers that recompress gzip files. Put some .gz files in /tmp/files:
#
#   FILES=/tmp/files tandem local --config examples/transcode/node.yaml
#   curl $GATEWAY/v1/actors/transcoder/transcode -d '{"file": "big.gz"}'
#
# The first command prints the value of GATEWAY. Press Ctrl-C while curl waits: that
# ends the job, its worker and the programs that the worker has started. The log says
# who canceled the job and why.

pools:
  transcoder:
    command: [python3, transcode.py]
    dir: . # relative to this file
    env:
      PYTHONPATH: ../../worker # where worker.py is
      PYTHONDONTWRITEBYTECODE: "1" # Python leaves no cache there
    inherit: [PATH, FILES] # the only variables of the node that the workers get
    # user: transcoder # needs root; an account that can write to $FILES
    workers: 2
    queue: 100 # jobs that may wait; further clients get status 429 and when to try again
