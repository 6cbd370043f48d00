import { Option } from 'commander';
import type { Leaf } from '../leaf.js';
import { malformed } from '../problem.js';

type Values = Readonly<Record<string, unknown>>;

/** One command for several operations: a flag selects one of `flagged`, and without any it is `usual`. */
export const withFlagged = <V extends Values>(usual: Leaf<V>, flagged: ReadonlyMap<string, Leaf<V>>): Leaf<V> => {
  if (flagged.size === 0) return usual;
  const leaves = [usual, ...flagged.values()];
  const all = leaves.flatMap(({ options = [] }) => options);
  // What is required depends on the flag, which the parser does not know.
  const required = all.filter(({ mandatory }) => mandatory).map((option) => option.makeOptionMandatory(false));
  const options = all.filter((option) => all.find(({ long }) => long === option.long) === option);
  const flags = [...flagged].map(([flag, { summary }]) => new Option(flag, summary));
  return {
    ...usual,
    examples: leaves.flatMap(({ examples }) => examples),
    options: [...flags, ...options],
    run: (context, args, values) => {
      const isGiven = (option: Option): boolean => (option.negate ? values[option.attributeName()] === false : values[option.attributeName()] !== undefined);
      const [flag, second] = flags.filter(isGiven);
      const leaf = flagged.get(flag?.flags ?? '') ?? usual;
      const { options: own = [] } = leaf;
      const stray = second ?? options.find((option) => isGiven(option) && !own.some(({ long }) => long === option.long));
      if (stray !== undefined) throw malformed(`${stray.long} cannot be used ${flag === undefined ? 'by itself; see --help' : `with ${flag.long}`}.`);
      const missing = own.find((option) => required.includes(option) && !isGiven(option));
      if (missing !== undefined) throw malformed(`Give ${missing.flags}${flag === undefined ? `, or one of ${[...flagged.keys()].join(', ')}` : ''}.`);
      return leaf.run(context, args, values);
    },
  };
};
