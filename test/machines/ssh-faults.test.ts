import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';

const TEST_MS = 120_000;
const SILENCE_MS = 1_000;

/** Tests of failover prove nothing if their faults have no effect, or tell the peers what happened. */
describe('the faults of test servers', () => {
  let containers: SshContainers;
  let [one, other] = ['', ''];

  beforeAll(async () => {
    containers = await startSshContainers();
    one = (await containers.start({ memory: '1g' })).address;
    other = (await containers.start()).address;
  }, 400_000);
  afterAll(() => containers?.stop(), TEST_MS);

  const toSshd = (host: string, localAddress?: string): Socket => connect({ host, port: 22, ...(localAddress && { localAddress }) });
  const nextOn = (socket: Socket): Promise<string> =>
    new Promise<string>((resolve) => {
      for (const event of ['data', 'error', 'end']) socket.once(event, () => resolve(event));
      socket.setTimeout(SILENCE_MS, () => resolve('silence'));
    }).finally(() => socket.destroy());
  const answers = async (socket: Socket): Promise<unknown> => once(socket, 'data').finally(() => socket.destroy());
  const pings = async (from: string, to: string): Promise<boolean> =>
    (await containers.inside(from, 'sh', '-c', 'ping -c 1 -W 1 "$0" > /dev/null; echo $?', to)) === '0';

  it(
    'cut a server off in silence, while it keeps its address',
    async () => {
      await containers.cutOff(one);
      expect([await nextOn(toSshd(one)), await pings(other, one)]).toEqual(['silence', false]);
      expect(await containers.inside(one, 'ip', '-brief', 'address', 'show', 'eth0')).toMatch(new RegExp(`UP +${one}/24`));
      await containers.reconnect(one);
      await answers(toSshd(one));
    },
    TEST_MS,
  );

  it(
    'separate two servers, also at an address that was added',
    async () => {
      const spare = containers.spareAddress();
      await containers.inside(one, 'ip', 'address', 'add', `${spare}/24`, 'dev', 'eth0');
      await containers.partition(one, other);
      expect([await pings(other, spare), await pings(one, other)]).toEqual([false, false]);
      await Promise.all([answers(toSshd(spare)), answers(toSshd(other))]);
      await containers.reconnect(other);
      expect(await pings(other, spare)).toBe(true);
    },
    TEST_MS,
  );

  it(
    'separate a server from the control plane, but not from clients or other servers',
    async () => {
      await containers.partitionFromControlPlane(one);
      expect([await nextOn(toSshd(one)), await pings(other, one)]).toEqual(['silence', true]);
      await answers(toSshd(one, containers.clientAddress));
      await containers.reconnect(one);
      await answers(toSshd(one));
    },
    TEST_MS,
  );

  it(
    'kill a server without a word to its peers, and leave it off until it is booted',
    async () => {
      const socket = toSshd(one);
      await once(socket, 'data');
      const heard: string[] = [];
      for (const event of ['error', 'end']) socket.on(event, () => heard.push(event));
      await containers.kill(one);
      expect([await pings(other, one), await containers.initOf(one), heard]).toEqual([false, 0, []]);
      socket.destroy();
      await containers.boot(one);
      expect(await pings(other, one)).toBe(true);
    },
    TEST_MS,
  );
});
