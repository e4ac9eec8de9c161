// A page for the model; node.yaml says how to start it. For another gateway, add ?gateway=URL to its address.
import { Canceled, Client } from "tandem-actors";

const client = new Client({ url: new URLSearchParams(location.search).get("gateway") ?? "http://127.0.0.1:8080" });
const $ = (id) => document.getElementById(id);

$("prompt").oninput = () => ($("file").value = "");

document.forms[0].onsubmit = async (event) => {
  event.preventDefault();
  const stop = new AbortController();
  $("stop").onclick = () => stop.abort("the user pressed Stop");
  const [file] = $("file").files;
  const arg = { prompt: $("prompt").value, max_tokens: $("tokens").valueAsNumber };
  for (const id of ["answer", "figures", "job"]) $(id).textContent = "";
  show("running", file ? `Uploading ${file.name}` : "Waiting for a worker");
  try {
    const job = await client.stream(file ? "model/continue_file" : "model/generate", arg, {
      input: file,
      signal: stop.signal,
    });
    $("job").textContent = job.id;
    let count = 0;
    for await (const { token, gpu, batch } of job) {
      if (++count === 1) show("running", "Generating");
      $("answer").append(`${token} `);
      $("answer").scrollTop = $("answer").scrollHeight;
      $("figures").textContent = `token ${count} · GPU ${gpu} · batch of ${batch}`;
    }
    show("done", "Done");
  } catch (error) {
    if (stop.signal.aborted) show("stopped", "Stopped by you");
    else if (error instanceof Canceled) show("stopped", `Stopped by ${error.canceller}: ${error.reason}`);
    else show("failed", [error.message, error.hint].filter(Boolean).join("; "));
  }
};

function show(state, text) {
  document.body.dataset.state = state;
  $("state").textContent = text;
  $("generate").disabled = state === "running";
  $("stop").disabled = state !== "running";
}
