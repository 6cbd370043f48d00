/** How deep arrays and objects may be nested in JSON that comes from outside. The deepest valid request has 4 levels. */
export const JSON_DEPTH_MAX = 32;

export const TOO_DEEP = `Arrays and objects may be nested at most ${JSON_DEPTH_MAX} levels deep.`;

/** Checks JSON before it is parsed: in one pass without allocations, which ends at the first level too many. */
export const isNestedTooDeeply = (json: string): boolean => {
  let depth = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at += 1) {
    const character = json[at];
    if (character === '"') isInString = !isInString;
    else if (isInString) at += character === '\\' ? 1 : 0;
    else if (character === ']' || character === '}') depth -= 1;
    else if ((character === '[' || character === '{') && ++depth > JSON_DEPTH_MAX) return true;
  }
  return false;
};
