// Patterns of paths, by the same rules as in a node.

/** Reports whether a pattern of the option fetch selects path, or a directory above it. */
export function matches(pattern: string, path: string): boolean {
  const walk = ([element, ...rest]: string[], names: string[]): boolean => {
    if (element === undefined) return true;
    if (element === "**") return walk(rest, names) || (names.length > 0 && walk([element, ...rest], names.slice(1)));
    return names[0] !== undefined && matchesName(element, names[0]) && walk(rest, names.slice(1));
  };
  return walk(pattern.split("/").filter((element) => element !== "" && element !== "."), path === "" ? [] : path.split("/"));
}

/** Is like Go's path.Match, but a pattern also matches itself. */
function matchesName(pattern: string, name: string): boolean {
  const tokens = /\[(\^?)((?:\\.|[^\]])*)\]|\\?(.)/gsu;
  const source = pattern.replace(tokens, (token, negation?: string, members?: string, character?: string) => {
    if (members !== undefined) return `[${negation}${rangesOf(members)}]`;
    return token === "*" ? ".*" : token === "?" ? "." : literal(character ?? token);
  });
  return pattern === name || new RegExp(`^${source}$`, "su").test(name);
}

/** Converts what is between the brackets of a class. A range in the wrong order matches nothing. */
function rangesOf(members: string): string {
  return members.replace(/\\?(.)(?:-\\?(.))?/gsu, (_, low: string, high: string = low) =>
    codeOf(low) <= codeOf(high) ? `${literal(low)}-${literal(high)}` : "",
  );
}

const codeOf = (character: string): number => character.codePointAt(0) ?? 0;
const literal = (character: string): string => `\\u{${codeOf(character).toString(16)}}`;

/** Returns the text with which each match of a pattern begins, and whether that is the whole path. */
export function stemOf(pattern: string): { stem: string; isWhole: boolean } {
  let stem = "";
  for (const [token, inClass, escaped] of pattern.matchAll(/\[([*?[])]|\\(.)|./gs)) {
    if (["*", "?", "["].includes(token)) return { stem, isWhole: false };
    stem += inClass ?? escaped ?? token;
  }
  return { stem, isWhole: true };
}
