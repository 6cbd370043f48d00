import { it } from '@jest/globals';

export const STEP_MS = 900_000;

/** With HOLDFAST_TEST_TRACE=yes, long suites say what they do while they run. */
export const trace = (line: string): void => {
  if (process.env['HOLDFAST_TEST_TRACE'] === 'yes') process.stderr.write(`[${Math.round(process.uptime())} s] ${line}\n`);
};

type Test = (title: string, work: () => Promise<void>) => void;

/** Tests on one cluster. Once a `change` has failed, the later tests fail at once, and do not wait for a cluster that is broken. */
export const inOrder = (explain: () => Promise<string>): { check: Test; change: Test } => {
  let brokenBy: string | undefined;
  const define =
    (isChange: boolean): Test =>
    (title, work) =>
      it(
        title,
        async () => {
          if (brokenBy !== undefined) throw Object.assign(new Error(`Not run, because this failed: ${brokenBy}`), { stack: '' });
          try {
            await work();
            trace(`passed: ${title}`);
          } catch (error) {
            if (isChange) brokenBy = title;
            trace(`FAILED: ${title}: ${String(error)}`);
            process.stderr.write(`${await explain().catch(String)}\n`);
            throw error;
          }
        },
        STEP_MS,
      );
  return { check: define(false), change: define(true) };
};
