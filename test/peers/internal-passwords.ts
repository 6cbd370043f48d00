// Replaces Holdfast's own passwords in the order of `rotate-passwords`.
import { spawnSync } from 'node:child_process';
import { expect } from '@jest/globals';
import { withOtherPassword, type EngineCredentials, type PeerNode } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { allEnded } from '@holdfast/infra/waiting';
import { newPassword, STOP_MS, type PeersScene } from './peers.scene.js';

/** Notes the engine's further secrets before a rotation, and returns the assertion that they no longer work. */
export type FurtherSecrets = (scene: PeersScene) => Promise<() => Promise<void>>;

const LOGINS = ['superuser', 'replication'] as const;

const withPasswords = (credentials: EngineCredentials, first: EngineCredentials, other?: EngineCredentials): EngineCredentials => ({
  ...credentials,
  ...Object.fromEntries(LOGINS.map((login) => [login, withOtherPassword(first[login], other?.[login].password)])),
});

const enterRound = async (scene: PeersScene, node: PeerNode, round: number): Promise<void> => {
  const rounds = scene.part('peerPasswords');
  if (Number(await rounds.roundOf?.(node, scene.credentials)) >= round) return;
  await scene.driver.prepareStop?.(node, scene.peers, scene.wait());
  await scene.driver.stop(node, scene.credentials, STOP_MS);
  await scene.twice((peers) => rounds.enterRound?.(node, peers, round));
  await scene.start(node);
  expect(await rounds.roundOf?.(node, scene.credentials)).toBe(round);
};

/** @param halfWay runs when only one of several members has entered the second round */
export const rotatePasswords = async (scene: PeersScene, halfWay: () => Promise<unknown>): Promise<void> => {
  const [driver, former] = [scene.part('internalPasswords'), scene.credentials];
  const next = { ...former, ...Object.fromEntries(LOGINS.map((login) => [login, { ...former[login], password: newPassword() }])) };
  const accept = (credentials: EngineCredentials): Promise<void> =>
    scene.twice(() => allEnded(scene.members.map(async (node) => driver.accept?.(node, credentials))));
  await accept(withPasswords(former, former, next));
  scene.credentials = withPasswords(former, next, former);
  await scene.settled();
  await scene.twice(async (peers, { signal }) => {
    for (const node of peers.members) await driver.use(node, peers.credentials, signal);
    await scene.parts.peerPasswords?.useTogether?.(peers);
  });
  const last = traitsOf(scene.subject.engine).peers?.passwordRestarts ?? 0;
  for (let round = scene.members.length === 1 ? Math.max(1, last) : 1; round <= last; round += 1) {
    await enterRound(scene, scene.member(), round);
    if (round === 2 && scene.members.length > 1) await halfWay();
    for (const node of scene.members) await enterRound(scene, node, round);
  }
  scene.credentials = next;
  await accept(next);
};

export const expectRefused = async (scene: PeersScene, former: EngineCredentials): Promise<void> => {
  const driver = scene.part('internalPasswords');
  for (const node of scene.members)
    expect([await driver.admits(node, former.superuser), await driver.admits(node, scene.credentials.superuser)]).toEqual([false, true]);
  const folders = scene.members.map(({ machine }) => machine.dataDirectory);
  expect(
    filesWith(
      folders,
      LOGINS.map((login) => former[login].password),
    ),
  ).toEqual([]);
};

/** The text files on this computer that have one of the secrets. */
export const filesWith = (folders: readonly string[], secrets: readonly string[]): string[] => {
  const { stdout } = spawnSync('grep', ['-rlFsI', '-D', 'skip', '-f', '-', ...folders], { input: secrets.join('\n'), encoding: 'utf8' });
  return stdout.split('\n').filter(Boolean);
};
