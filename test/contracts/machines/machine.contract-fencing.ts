import { describe, expect, it } from '@jest/globals';
import { StaleFencingToken, type Machine } from '@holdfast/domain';
import { eventually, LIMIT, talker, type ProviderHarness } from './machine.harness.js';

const STALE = 'stale-fencing-token';
const ROUNDS = 5;
const WRITERS = 3;

/** Tokens of this file grow from test to test, since the machine keeps the highest. */
let newest = 0;

export const fencing = (harness: () => ProviderHarness, machine: () => Machine): void => {
  const handle = (fencingToken: number, provider = harness().provider): Promise<Machine> => provider.get(machine().id, { fencingToken });
  /** An older and a newer operation, each on a worker of its own. */
  const twoOperations = async (): Promise<{ older: Machine; newer: Machine }> => {
    newest += 10;
    const [older, newer] = await Promise.all([handle(newest - 5), handle(newest, harness().another)]);
    await older.assertFencingToken();
    return { older, newer };
  };
  const writePid = (file: string): readonly [string, ...string[]] => ['sh', '-c', 'setsid sh -c "echo \\$\\$ > $1; exec sleep 300"', 'sh', file];
  const pidIn = async (file: string): Promise<number> => {
    await eventually('its number is written', async () => (await machine().fileExists(file)) && (await machine().readFile(file)).endsWith('\n'));
    return Number(await machine().readFile(file));
  };

  describe('with fencing tokens', () => {
    it('refuses every change with an older token, and nothing else', async () => {
      const { older, newer } = await twoOperations();
      await newer.ensureService(talker('f1'));
      const changes: Record<string, () => Promise<unknown>> = {
        assertFencingToken: () => older.assertFencingToken(),
        exec: () => older.exec({ argv: ['touch', 'late'], ...LIMIT }),
        run: () => older.run({ argv: ['touch', 'late'], ...LIMIT }),
        writeFile: () => older.writeFile('late', 'late'),
        upload: () => older.upload('late', pieces('late')),
        removePath: () => older.removePath('kept'),
        exchange: () => older.exchange('no-socket', 'late', 1_000),
        ensureService: () => older.ensureService(talker('late')),
        stopService: () => older.stopService('f1', { timeoutMs: 60_000, killAfterTimeout: true }),
        reloadService: () => older.reloadService('f1'),
        removeService: () => older.removeService('f1'),
      };
      await newer.writeFile('kept', 'of the newer');
      for (const [name, change] of Object.entries(changes)) {
        const refusal = await change().then(() => `${name} was done`, (problem: unknown) => problem);
        expect([name, refusal]).toEqual([name, expect.any(StaleFencingToken)]);
        expect(refusal).toMatchObject({ code: STALE, machineId: machine().id, fencingToken: newest - 5, highestToken: newest });
      }
      expect(await older.fileExists('late')).toBe(false);
      expect(await older.readFile('kept')).toBe('of the newer');
      expect((await older.serviceStatus('f1')).state).toBe('running');
      expect((await older.serviceStatus('late')).state).toBe('absent');
      await machine().removeService('f1');
      await machine().removePath('kept');
    });
    it('takes the same token again, from any worker, and refuses what is no token', async () => {
      const { newer } = await twoOperations();
      await newer.run({ argv: ['true'], ...LIMIT });
      expect((await (await handle(newest)).exec({ argv: ['sh', '-c', 'exit 3'], ...LIMIT })).exitCode).toBe(3);
      for (const bad of [-1, 1.5, Number.NaN, 2 ** 53]) await expect(handle(bad)).rejects.toThrow('not a valid fencing token');
    });
    it('ends what an older operation still does, and tells it why', async () => {
      const { older, newer } = await twoOperations();
      const copy = older.exec({ argv: writePid('copy'), timeoutMs: 300_000 }).catch((problem: unknown) => problem);
      const pid = await pidIn('copy');
      // Without a token: not touched.
      const bystander = machine().exec({ argv: writePid('bystander'), timeoutMs: 300_000 }).catch((problem: unknown) => problem);
      const pidBeside = await pidIn('bystander');
      await newer.assertFencingToken();
      expect(await harness().lives(machine(), pid)).toBe(false);
      expect(await copy).toMatchObject({ code: STALE });
      expect(await harness().lives(machine(), pidBeside)).toBe(true);
      await machine().run({ argv: ['kill', '-9', String(pidBeside)], ...LIMIT });
      await bystander;
      await machine().run({ argv: ['rm', 'copy', 'bystander'], ...LIMIT });
    });
    it('does not wait for an older stop of a service', async () => {
      const { older, newer } = await twoOperations();
      const service = talker('f2', { delaySeconds: 3 });
      await older.ensureService(service);
      const first = (await machine().serviceStatus('f2')).pid;
      const stop = older.stopService('f2', { timeoutMs: 120_000, killAfterTimeout: false }).catch((problem: unknown) => problem);
      await eventually('it was asked to stop', async () => (await machine().exec({ argv: ['pgrep', '-P', String(first), '-x', '-f', 'sleep 3'], ...LIMIT })).exitCode === 0);
      await newer.ensureService(service);
      expect(await stop).toMatchObject({ code: STALE });
      await eventually('it runs anew', async () => ![undefined, first].includes((await machine().serviceStatus('f2')).pid));
      await machine().removeService('f2');
    });
    it('refuses a worker that was paused between two commands', async () => {
      const { newer } = await twoOperations();
      const worker = harness().worker(`
        const machine = await provider.get(${JSON.stringify(machine().id)}, { fencingToken: ${newest - 5} });
        await machine.writeFile('role', 'replica');
        console.log('ready');
        while (!(await machine.fileExists('go'))) await new Promise((resolve) => setTimeout(resolve, 10));
        const late = [() => machine.writeFile('role', 'primary'), () => machine.run({ argv: ['sh', '-c', 'echo primary > role'], timeoutMs: 60000 })];
        for (const change of late) await change().then(() => console.log('done'), ({ code }) => console.log(code));
        console.log('over');
      `);
      try {
        await worker.says('ready');
        worker.pause();
        await newer.writeFile('role', 'of the newer');
        await newer.writeFile('go', '');
        worker.resume();
        await worker.says(`${STALE}\n${STALE}\nover`);
        expect(await machine().readFile('role')).toBe('of the newer');
      } finally {
        await worker.kill();
      }
      await machine().run({ argv: ['rm', 'role', 'go'], ...LIMIT });
    });
    it('does not wait for a worker that is paused while its command runs', async () => {
      const { newer } = await twoOperations();
      const worker = harness().worker(`
        const machine = await provider.get(${JSON.stringify(machine().id)}, { fencingToken: ${newest - 5} });
        await machine.exec({ argv: ${JSON.stringify(writePid('copy'))}, timeoutMs: 300000 }).catch(({ code }) => console.log(code));
      `);
      try {
        const pid = await pidIn('copy');
        worker.pause();
        await newer.run({ argv: ['rm', 'copy'], ...LIMIT });
        expect(await harness().lives(machine(), pid)).toBe(false);
        worker.resume();
        await worker.says(STALE);
      } finally {
        await worker.kill();
      }
    });
    it('never lets an older command act after a newer one has begun', async () => {
      for (let round = 1; round <= ROUNDS; round++) {
        const { older, newer } = await twoOperations();
        const append = (by: Machine, word: string): Promise<unknown> => by.run({ argv: ['sh', '-c', 'echo "$1" >> log', 'sh', word], ...LIMIT });
        const untilRefused = async (): Promise<void> => {
          for (;;) await append(older, 'older');
        };
        const writers = Array.from({ length: WRITERS }, () => untilRefused().catch((problem: unknown) => problem));
        await eventually('the older ones write', () => machine().fileExists('log'));
        await append(newer, 'newer');
        for (const end of await Promise.all(writers)) expect(end).toMatchObject({ code: STALE });
        const log = (await machine().readFile('log')).trimEnd().split('\n');
        expect(log.indexOf('newer')).toBe(log.length - 1);
        await machine().removePath('log');
      }
    });
    it('keeps the token over its restart', async () => {
      const { older, newer } = await twoOperations();
      await newer.assertFencingToken();
      await harness().provider.reboot(machine().id);
      await expect(older.run({ argv: ['true'], ...LIMIT })).rejects.toMatchObject({ code: STALE });
    });
  });
};

async function* pieces(text: string): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text);
}
