// Replaces Holdfast's own keys on three servers. Needs root.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { MEMBER, MEMBER_UNITS } from '@holdfast/infra/member';
import { holdsSoon } from '../support/holds-soon.js';
import { ThreeServers } from '../support/three-servers.js';

const TEST_MS = 900_000;
const WAIT_MS = 120_000;
const KILLED = 137;

let scene: ThreeServers;

const on = (address: string, script: string): Promise<string> => scene.containers.inside(address, 'sh', '-ec', script);
const keysOn = async (address: string): Promise<string[]> => (await on(address, `sha256sum ${MEMBER.home}/keys/*`)).split('\n');
const rightsOn = (address: string): Promise<string> => on(address, `stat -c '%n %U %a' ${MEMBER.home}/keys/*`);
const servicesOn = (address: string): Promise<string> => on(address, `systemctl show -p MainPID ${MEMBER_UNITS.services}`);

beforeAll(async () => void (scene = await ThreeServers.start()), 3 * TEST_MS);
afterAll(() => scene?.stop(), TEST_MS);

it(
  'gives every member the new keys, also after a kill, so that a standby can take over',
  async () => {
    const active = await scene.whole();
    const standby = scene.addresses.find((address) => address !== active) ?? '';
    const [before, rights, services] = [await keysOn(standby), await rightsOn(standby), await servicesOn(active)];
    await expect(on(active, `${MEMBER.command} secrets rotate master-key`)).rejects.toThrow('rotation-on-members');

    await scene.containers.inside(standby, 'mv', `${MEMBER.settings}/spread`, `${MEMBER.settings}/away`);
    expect(await scene.cli('secrets', 'rotate', 'master-key')).toMatchObject({ exitCode: 2, err: expect.stringContaining('needs a member') });
    await scene.containers.inside(standby, 'mv', `${MEMBER.settings}/away`, `${MEMBER.settings}/spread`);
    expect(await keysOn(active)).toEqual(before);

    expect(await scene.command(['secrets', 'rotate', 'master-key'], { killAt: 'Putting it to use' })).toMatchObject({ exitCode: KILLED });
    // The killed command's lock on the servers ends with its connection.
    await holdsSoon(async () => expect(await scene.json('secrets', 'rotate', 'master-key')).toHaveProperty('secrets'), WAIT_MS);
    for (const key of ['payload-key', 'answer-key']) await scene.json('secrets', 'rotate', key);
    expect((await scene.json('secrets', 'retire', 'payload-key'))['retired']).toHaveLength(1);
    expect(await servicesOn(active)).toBe(services);
    const after = await keysOn(active);
    for (const address of scene.addresses) expect(await keysOn(address)).toEqual(after);
    expect([after.filter((line) => before.includes(line)), await rightsOn(standby)]).toEqual([[], rights]);

    await scene.move(standby);
    // A check opens the host's SSH key.
    await scene.json('hosts', 'check', String((await scene.json('hosts', 'list'))['items']?.[0]?.['id']));
    await holdsSoon(async () => {
      expect(JSON.parse(await on(standby, `${MEMBER.command} audit verify --json`))).toMatchObject({ verdict: 'intact', unsealedFacts: 0 });
      expect((await scene.cli('audit', '--type', 'InstallationKeyRotated')).out).toMatch(/answer key.*payload key.*master key/s);
    }, WAIT_MS);
  },
  TEST_MS,
);

it(
  "a repeated spread logs in with the administrator's new token, and gives it to the members whose copy was revoked",
  async () => {
    const active = await scene.whole();
    await on(active, `rm ${MEMBER.home}/admin-token; ${MEMBER.programs}/member token; ${MEMBER.command} tokens revoke admin`);
    await scene.json(...scene.spreading());
    await scene.json('hosts', 'list');
    expect((await scene.cli('context', 'list')).out).toContain('token:admin-2');
    for (const address of scene.addresses) await on(address, `${MEMBER.command} hosts list`);
  },
  TEST_MS,
);
