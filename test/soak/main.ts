import { ensureTools } from '@holdfast/infra/toolchain';
import { removeAll } from '../bench/benchmark.js';
import { toolsDirectory } from '../support/event-store-server.js';
import { Evidence } from './evidence.js';
import { readOptions, USAGE } from './options.js';
import { soak, type SoakOptions } from './soak.js';

const INTERRUPTED = 130;

const run = async (options: SoakOptions): Promise<number> => {
  const { engine, seed } = options;
  await ensureTools(toolsDirectory(), console.log);
  const evidence = Evidence.of('soak', `${engine}-${seed}`, console.log);
  try {
    const { rounds, acknowledged } = await soak(options, evidence);
    evidence.say(`${rounds} rounds with ${acknowledged} acknowledged writes broke no rule.`);
    console.log('1 passed, 0 failed');
    return 0;
  } catch (error) {
    console.error(error);
    const given = process.argv.slice(2);
    const again = given.includes('--seed') ? given : [...given, '--seed', seed];
    console.log(`Evidence: ${evidence.folder}\nThe same faults again: ./holdfast test soak ${again.join(' ')}\n0 passed, 1 failed`);
    return 1;
  }
};

const main = (): Promise<number> | number => {
  let options: SoakOptions | undefined;
  try {
    options = readOptions(process.argv.slice(2));
  } catch (error) {
    console.error(`${(error as Error).message}\n${USAGE}`);
    return 2;
  }
  if (options !== undefined) return run(options);
  console.log(USAGE);
  return 0;
};

let isInterrupted = false;
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  // A terminal's signal arrives twice, since the script that started this process passes it on.
  process.on(signal, () => {
    if (isInterrupted) return;
    isInterrupted = true;
    console.error('Interrupted: saving the evidence and removing the servers …');
    void removeAll()
      .catch(console.error)
      .finally(() => process.exit(INTERRUPTED));
  });
}

// A client's pending timeout must not keep the process alive.
process.exit(await main());
