import { createInterface } from 'node:readline/promises';
import type { CliContext } from './context.js';
import { CliFailure, EXIT } from './problem.js';

/** Reads one line; undefined at the end of the input. */
export const askLine = async (context: CliContext, question: string): Promise<string | undefined> => {
  const reader = createInterface({ input: context.streams.in, terminal: false });
  try {
    context.streams.err.write(question);
    for await (const line of reader) return line.trim();
    return undefined;
  } finally {
    reader.close();
  }
};

/** Asks for agreement. Returns true without asking for `--yes`, CI=true, or without a terminal. */
export const agree = async (context: CliContext, question: string): Promise<boolean> => {
  if (context.options.yes === true || context.env['CI'] === 'true' || !context.canAsk) return true;
  return ['', 'y', 'yes'].includes(((await askLine(context, `${question} [Y/n] `)) ?? 'n').toLowerCase());
};

/** Asks for confirmation. Fails without a terminal unless `--yes` is given. */
export const insist = async (context: CliContext, question: string): Promise<void> => {
  if (context.options.yes === true) return;
  if (!context.canAsk) {
    throw new CliFailure(EXIT.refused, { title: 'Not confirmed', code: 'confirmation-required', detail: `${question} There is no terminal to ask at: give --yes.` });
  }
  if (((await askLine(context, `${question} [y/N] `)) ?? '').toLowerCase() !== 'y') {
    throw new CliFailure(EXIT.refused, { title: 'Not confirmed', code: 'not-confirmed', detail: 'Nothing was done.' });
  }
};

/** The name of the object, typed or given by `--confirm`. Fails without a terminal. */
export const confirmName = async (context: CliContext, what: string, name: string, given: string | undefined): Promise<string> => {
  if (given !== undefined) return given;
  if (!context.canAsk) {
    throw new CliFailure(
      EXIT.refused,
      { title: 'Not confirmed', code: 'confirmation-required', detail: `This asks for the ${what}'s name, and there is no terminal to ask at.` },
      `Give it: --confirm ${name}`,
    );
  }
  const typed = await askLine(context, `Type the ${what}'s name to go on (${name}): `);
  if (typed === name) return typed;
  throw new CliFailure(EXIT.refused, { title: 'Not confirmed', code: 'not-confirmed', detail: `That is not the ${what}'s name. Nothing was done.` });
};
