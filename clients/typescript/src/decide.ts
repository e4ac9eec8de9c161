// What to do with an entry that a job has returned. The rules are those of docs/batches.md, "Fetching".

/** As local contents, "other" equals no other one, and "directory" also stands for a named pipe or the like. */
export type Content = `file ${string}` | `link ${string}` | "directory" | "other";

/** What is known about one name. */
export interface Facts {
  /** The content that the job has returned. */
  fetched: Content;
  /** The content that was sent under the name. */
  sent?: Content;
  /** The content at the destination. */
  local?: Content;
  /** The destination is the path from which the name was sent. */
  isFromHere?: boolean;
  /** The caller has named this path, or a directory other than the current one. */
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
  const isSame = f.fetched === f.sent;
  if (isSame && !f.isTouched && (f.isFromHere || !f.isCopy)) return "skip";
  if (isSame && f.isFromHere && f.local === f.sent) return "touch";
  if (f.local === undefined || f.local === f.fetched) return "write";
  const hasChanged = f.isFromHere ? f.local !== f.sent : f.isNewer;
  if (isSame && hasChanged) return "skip";
  return hasChanged || f.isBroken || f.local === "directory" ? "keep both" : "write";
}
