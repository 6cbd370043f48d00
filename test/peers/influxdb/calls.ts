import type { PasswordLogin } from '@holdfast/domain';
import { callHttp, type HttpCall } from '@holdfast/engines/influxdb';
import type { PeersScene } from '../peers.scene.js';

export const call = (scene: PeersScene, login: PasswordLogin | undefined, request: HttpCall) => callHttp(scene.member(), login, request);

export const administratorOf = ({ credentials }: PeersScene): PasswordLogin => ({ user: 'admin', password: credentials.administrator?.password ?? '' });

export const ask = (scene: PeersScene, q: string, login: PasswordLogin = scene.credentials.application) =>
  call(scene, login, { method: 'POST', path: `/query?${new URLSearchParams({ q, db: 'app' }).toString()}` });

export const writeLines = async (scene: PeersScene, body: string, login: PasswordLogin = scene.credentials.application, db = 'app'): Promise<number> =>
  (await call(scene, login, { method: 'POST', path: `/write?${new URLSearchParams({ db }).toString()}`, body })).status;

export const bash = async (scene: PeersScene, script: string): Promise<string> =>
  (await scene.member().machine.run({ argv: ['bash'], stdin: script, timeoutMs: 60_000 })).stdout;

export const inTerminal = async (scene: PeersScene, command: string): Promise<string> =>
  bash(scene, `{\n${await scene.part('terminal')({ ...scene.member(), isReplica: false }, scene.credentials.superuser)}\n} > /dev/null\n${command}`);
