import type { PoolProbe } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';

const ANSWER_SECONDS = 10;
const SCRIPT = readScript(import.meta.url, 'probe.pl');

export const PGBOUNCER_PROBE: PoolProbe = {
  async whyNotServing(machine, port) {
    const { stdout } = await machine.run({ argv: ['/usr/bin/perl', '-e', SCRIPT, String(port), String(ANSWER_SECONDS)], timeoutMs: 3 * ANSWER_SECONDS * 1000 });
    // This refusal is given only after the primary has answered the lookup.
    return stdout.includes('no such user') ? undefined : stdout;
  },
};
