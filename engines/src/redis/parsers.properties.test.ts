import { describe, expect, it } from '@jest/globals';
import * as fc from 'fast-check';
import { parseClusterNodes, rangesOf, SLOT_COUNT } from './cluster-view.js';
import { parseClients, parseInfo } from './info.js';
import { sideStateIn } from './migration/sides.js';

/** HOLDFAST_TEST_RUNS makes each property try more examples. */
const RUNS = { numRuns: Number(process.env['HOLDFAST_TEST_RUNS'] ?? 200) };

const TOKENS = ['\r\n', '\n', ':', '=', ',', ' ', '-', '#', 'role:slave', 'slave0:', 'db0:keys=', 'redis_version:', 'master_repl_offset:', '[5->-a]'];
const garbage = fc.string({
  unit: fc.oneof(fc.constantFrom(...TOKENS), fc.string({ unit: 'binary', maxLength: 2 }), fc.maxSafeNat().map(String)),
  maxLength: 40,
});
const name = fc.stringMatching(/^[a-z_]{1,12}$/);

describe('the parsers of what servers say as text', () => {
  it('read every field of INFO, also with colons in its value', () =>
    fc.assert(
      fc.property(fc.dictionary(name, fc.string()), (fields) => {
        const lines = Object.entries(fields).map(([field, value]) => `${field}:${String(value)}\r\n`);
        expect([...parseInfo(`# Section: one\r\n${lines.join('')}`)]).toEqual(Object.entries(fields));
      }),
      RUNS,
    ));

  it('read every field of CLIENT LIST, whatever name a client gives itself', () =>
    fc.assert(
      fc.property(fc.array(fc.stringMatching(/^[!-~]*$/)), (names) => {
        const clients = parseClients(names.map((own, id) => `id=${id} name=${own} user=app\n`).join(''));
        expect(clients.map((client) => Object.fromEntries(client))).toEqual(names.map((own, id) => ({ id: String(id), name: own, user: 'app' })));
      }),
      RUNS,
    ));

  it('make numbers and a short title of any INFO of a source', () =>
    fc.assert(
      fc.property(garbage, (text) => {
        const { offset, release, keys, title } = sideStateIn(text);
        expect([offset, release, ...keys.values()].filter(Number.isNaN)).toEqual([]);
        expect(title).toMatch(/^Redis [\d.]{3,12}$/);
      }),
      RUNS,
    ));

  it('read the slots of CLUSTER NODES', () =>
    fc.assert(
      fc.property(fc.uniqueArray(fc.oneof(fc.nat(20), fc.nat(SLOT_COUNT - 1))), (slots) => {
        const ranges = rangesOf(slots).map(([first, last]) => (first === last ? first : `${first}-${last}`));
        const { me } = parseClusterNodes(`a ::1:6379@16379 myself,master - 0 0 1 connected ${ranges.join(' ')}\n`);
        expect(me).toMatchObject({ host: '::1', port: 6379, slots: [...slots].sort((one, other) => one - other) });
      }),
      RUNS,
    ));

  it('take only slots that exist from a damaged nodes.conf, or refuse it', () =>
    fc.assert(
      fc.property(garbage, (text) => {
        const slotsOrError = (): readonly number[] | string => {
          try {
            return parseClusterNodes(`a 127.0.0.1:6379@16379 myself,master - 0 0 1 connected ${text}`).me.slots;
          } catch (error) {
            return String(error);
          }
        };
        const found = slotsOrError();
        if (typeof found === 'string') expect(found).toContain('is not a range of slots');
        else expect(found.every((slot) => Number.isInteger(slot) && slot >= 0 && slot < SLOT_COUNT)).toBe(true);
      }),
      { ...RUNS, examples: [['0-99999999999'], ['16384']] },
    ));
});
