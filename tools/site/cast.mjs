// Turns the output of "tandem demo" into an asciicast. The demo is over too soon to be read, so this adds pauses. It also
// colors the commands and the error, and changes no text.
import { readFileSync } from "node:fs";

const paragraphs = ["$ tandem demo", ...readFileSync(0, "utf8").trimEnd().split("\n\n")];
const width = Math.max(...paragraphs.flatMap((p) => p.split("\n")).map((line) => line.length)) + 1;
const colored = (text) => text.replace(/^ *\$ .*/gm, "\x1b[32m$&\x1b[0m").replace(/^ *error: .*/gm, "\x1b[33m$&\x1b[0m");

console.log(JSON.stringify({ version: 2, width, height: 15 }));
let seconds = 0;
for (const [i, paragraph] of paragraphs.entries()) {
  const text = ("\n".repeat(Math.min(i, 2)) + colored(paragraph)).replaceAll("\n", "\r\n");
  console.log(JSON.stringify([seconds, "o", text]));
  seconds += Math.min(1 + paragraph.length / 100, 3);
}
console.log(JSON.stringify([seconds + 3, "o", " "])); // The last screen stays for a while.
