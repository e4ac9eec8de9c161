# A model service on four pretend GPUs. Start it, and paste the lines with export into another terminal:
#
#   tandem local --nodes 1 --config examples/batching/node.yaml
#   curl -N $GATEWAY/v1/actors/model/generate -d '{"prompt": "to be or not"}'
#
# For its web page at http://localhost:8000, add --gateway 127.0.0.1:8080 --allow-origin http://localhost:8000, and run:
#
#   npm ci && npm run model-page

pools:
  model:
    command: [python3, model.py]
    dir: . # relative to this file
    env:
      PYTHONPATH: ../../worker # where worker.py is
      PYTHONDONTWRITEBYTECODE: "1" # Python leaves no cache there
    slots: # one worker for each entry, with these variables
      - {CUDA_VISIBLE_DEVICES: "0"}
      - {CUDA_VISIBLE_DEVICES: "1"}
      - {CUDA_VISIBLE_DEVICES: "2"}
      - {CUDA_VISIBLE_DEVICES: "3"}
    concurrency: 16 # jobs that each worker runs at once: the largest batch
    start_timeout: 5m # real models can take minutes to load
