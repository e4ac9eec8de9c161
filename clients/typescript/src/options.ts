// Refuses unknown options at run time, because plain JavaScript has no compiler that would.

/** Does not fit any list if Names lacks an option of Options. The compiler's message then shows which. */
type Complete<Options, Names> = [keyof Options] extends [Names] ? unknown : { lacks: Exclude<keyof Options, Names> };

const letters = (name: string): string => name.toLowerCase().replace(/[_-]/g, "");

/**
 * Throws a TypeError unless options is an object with only these names. what is the function that takes it. The compiler
 * makes sure that names has exactly the options of the type.
 */
export function checkOptions<Options extends object, const Names extends readonly (keyof NoInfer<Options> & string)[]>(
  what: string,
  options: Options,
  names: Names & Complete<NoInfer<Options>, Names[number]>,
): void {
  // A signal, a URL or a Map has no keys, so it would pass for an empty object.
  const kind = Object.prototype.toString.call(options).slice("[object ".length, -1);
  if (kind !== "Object") throw new TypeError(`the options of ${what} must be an object, not ${kind}; it takes { ${names.join(", ")} }`);
  for (const [given, value] of Object.entries(options)) {
    if (value === undefined || names.some((name) => name === given)) continue;
    const meant = names.find((name) => letters(name) === letters(given));
    throw new TypeError(`${what} has no option ${given}; ${meant ? `write ${meant}` : `it takes { ${names.join(", ")} }`}`);
  }
}

/** Throws for an option that is given but blank. Its header would be left out, so it would do nothing. */
export function checkFilled(options: Record<string, string | undefined>): void {
  for (const [name, text] of Object.entries(options)) {
    if (typeof text === "string" && text.trim() === "") throw new TypeError(`${name} is empty; leave it out, or pass a text`);
  }
}
