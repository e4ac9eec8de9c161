// What to do with an entry that a job has returned. The rules are those of docs/files.md, "Fetching".

/** "other" stands for a local content that equals no other one. */
export type Content = `file ${string}` | `link ${string}` | "directory" | "other";

/** What is known about one name. */
export interface Facts {
  /** The content that the job has returned. */
  fetched: Content;
  /** The content that was sent under the name. */
  sent?: Content;
  /** The content at the destination. */
  local?: Content;
  /** The destination is the place from which the name was sent. */
  isFromHere?: boolean;
  /** The caller has named a directory other than the current one. */
  isCopy?: boolean;
  /** The destination has changed since the call began. */
  isNewer?: boolean;
  /** The mode or the time differs from what was sent. */
  isTouched?: boolean;
  /** The entry is a link that would not lead to a file of the job. */
  isBroken?: boolean;
}

/** Returns what to do. "touch" applies only the mode and the time. */
export function decide(f: Facts): "skip" | "touch" | "write" | "keep both" {
  if (f.fetched === f.sent) {
    if (f.isFromHere) return f.isTouched && f.local === f.sent ? "touch" : "skip";
    if (!f.isCopy || f.isNewer) return "skip";
  }
  if (f.local === undefined || f.local === f.fetched) return "write";
  const hasChanged = f.isFromHere ? f.local !== f.sent : f.isNewer;
  return hasChanged || f.isBroken || f.local === "directory" ? "keep both" : "write";
}
