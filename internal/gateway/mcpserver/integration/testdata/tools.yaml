# $SELF is the test binary, and $DIR a directory that has the file dot.png.
pools:
  sh: {command: [sh, -c], protocol: lines, dir: $DIR}
  show: {command: [sh, -c, 'printf "<%s>" "$@"; cat', show], protocol: lines}
  worker: {command: [$SELF], env: {TEST_ROLE: worker}, workers: 1}
  server: {command: [$SELF], protocol: mcp, env: {TEST_ROLE: server}, ladder: {ask: 100ms}}
  shared: {command: [$SELF], protocol: mcp, env: {TEST_ROLE: server}, ladder: {ask: 100ms}, concurrency: 2}
tools:
  sh: {description: Runs a script.}
  later: {description: Runs a script as a run., actor: sh, detach: true}
  show:
    title: Show
    description: Shows its arguments.
    annotations: {read_only: true, open_world: false}
    args: [[-n, "{count}"], [-v, "{verbose}"], "{words}"]
    stdin: "{text}"
    input:
      properties: {count: {type: integer}, verbose: {type: boolean}, words: {type: array}, text: {type: string}}
  lint: {description: Succeeds with 1., actor: sh, success: [0, 1]}
  lint_later: {description: Succeeds with 1 as a run., actor: sh, success: [0, 1], detach: true}
  count:
    description: Prints JSON.
    actor: sh
    output: &count {properties: {n: {type: integer}}, required: [n]}
  draw: {description: Prints an image., actor: sh, returns: image}
  draw_later: {description: Prints an image as a run., actor: sh, returns: image, detach: true}
  content: {description: Prints a result of MCP., actor: sh, returns: content}
  worker_image: {description: Returns an image., actor: worker, endpoint: image}
  worker_base64: {description: Returns the text of an image., actor: worker, endpoint: base64}
  worker_image_later: {description: Returns an image as a run., actor: worker, endpoint: image, returns: image, detach: true}
  worker_echo: {description: Returns its argument., actor: worker, endpoint: echo, input: &any {type: object}}
  worker_count: {description: Returns JSON., actor: worker, endpoint: echo, input: *any, output: *count}
  worker_content: {description: Returns a result of MCP., actor: worker, endpoint: echo, input: *any, returns: content}
  all: {from: server}
  some: {from: shared, only: [pid, hang, hold], prefix: shared_}
  detached: {from: server, only: [rich, fail], prefix: later_, detach: true}

  # The conformance suite asks for these, and for test_tool_with_progress of the server.
  test_simple_text: {description: Prints a text., actor: sh, args: [echo a text]}
  test_image_content: {description: Prints an image., actor: sh, args: [cat dot.png]}
  test_error_handling: {description: Fails., actor: sh, args: [echo an error; exit 1]}
  test_audio_content:
    description: Prints a sound.
    actor: sh
    returns: content
    args: [cat]
    stdin: '{"content": [{"type": "audio", "mimeType": "audio/wav", "data": "UklGRgQAAABXQVZF"}]}'
  test_embedded_resource:
    description: Prints a resource.
    actor: sh
    returns: content
    args: [cat]
    stdin: '{"content": [{"type": "resource", "resource": {"uri": "test://a", "mimeType": "text/plain", "text": "a"}}]}'
  test_multiple_content_types: {description: Has the server answer., actor: server, endpoint: rich, returns: content}
  json_schema_2020_12_tool:
    description: Has a schema with references.
    actor: worker
    endpoint: echo
    input:
      $schema: https://json-schema.org/draft/2020-12/schema
      $defs: {address: {type: object, properties: {street: {type: string}, city: {type: string}}}}
      properties: {name: {type: string}, address: {$ref: "#/$defs/address"}}
