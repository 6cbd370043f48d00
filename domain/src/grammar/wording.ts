// How messages count things, so that none says "1 tables" or "a, b is".

/** `1 table`, `2 tables`. With a verb: `counted(1, 'row was', 'rows were')`. */
export const counted = (count: number, one: string, several = `${one}s`): string => `${count} ${count === 1 ? one : several}`;

/** Names as the subject of a sentence: `a is`, `a, b are`. */
export const namesThat = (names: readonly string[], one: string, several: string): string => `${names.join(', ')} ${names.length === 1 ? one : several}`;
