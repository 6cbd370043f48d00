// What contract/host-keys cannot show: sudo, Debian's own sshd under systemd, and host keys of several types.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { HostLedger } from '@holdfast/infra/hosts';
import { HostKeyRotation, SshHosts } from '@holdfast/infra/providers/ssh';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { publicKeyOf } from '../../infra/src/providers/ssh/key-pairs.js';
import { startRegistry, type TestRegistry } from '../support/host-registry.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';

let registry: TestRegistry, containers: SshContainers;
beforeAll(async () => {
  [registry, containers] = await Promise.all([startRegistry(), startSshContainers()]);
}, 900_000);
afterAll(() => Promise.all([containers.stop(), registry.stop()]), 120_000);

it('replaces the key of an account with sudo, and every host key', async () => {
  const { address, user } = await containers.start({ sudo: 'without-password' });
  const sh = (script: string) => containers.inside(address, 'sh', '-c', script);
  const [host, hosts] = [await registry.add(address, 22, user, containers.privateKey), new SshHosts(registry.registry)];
  await hosts.check(host);
  await sh('echo "ssh-ed25519 AAAA person" >> ~admin/.ssh/authorized_keys');
  const shown = async () => (await sh("ssh-keyscan 127.0.0.1 2> /dev/null | grep -v '^#'")).split('\n');
  const rights = () => sh('stat -c "%n %U %a" ~admin/.ssh/* /etc/ssh/ssh_host*');
  const [formerKeys, formerRights] = [await shown(), await rights()];

  const secrets = new PostgresSecrets(registry.store.pool, Buffer.from(registry.access.keyHex, 'hex'));
  await new HostKeyRotation(new HostLedger(registry.store), secrets, { actor: 'test', correlationId: 'test' }).rotate(host.id, {
    suppliedKey: 'remove',
    hostKey: true,
  });

  const keys = await shown();
  expect([keys.length, keys.filter((key) => formerKeys.includes(key)), await rights()]).toEqual([formerKeys.length, [], formerRights]);
  expect(await sh('cat ~admin/.ssh/authorized_keys')).toBe(`${publicKeyOf(await secrets.get(host.keyReference)).line}\nssh-ed25519 AAAA person`);
  expect((await hosts.check(host)).problems).toEqual([]);
}, 600_000);
