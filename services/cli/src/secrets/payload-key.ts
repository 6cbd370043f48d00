// Replaces and retires the keys of Temporal's payloads. A workflow's history is verified again at each replay, so it needs its keys until it ends.
import { existsSync, readFileSync } from 'node:fs';
import { CLUSTER_FOLD, CLUSTER_STREAM_PREFIX, type EventStore } from '@holdfast/domain';
import { changeKeys, RotationRefused, writeKeyFile, type ChangeOptions, type NextKey } from '@holdfast/infra/secrets';
import type { Storage } from '@holdfast/infra/storage';
import {
  checkPayloadKeys,
  CLAIMS,
  newCodecLine,
  parseCodecKeys,
  PayloadKeyMissing,
  readPayloadKeyInUse,
  readRetiredKeys,
  readUsedPayloadKeys,
  registerPayloadKey,
  retireKeys,
} from '@holdfast/infra/temporal';
import { refused } from '../system/own-backup.js';

/** Tells the key of an unfinished rotation from an old one that the database does not know. */
const NEXT = '# Not in use yet: ';
/** For so long after a rotation, a process may still have signed with the old key. */
const SWITCH_MS = 15_000;
const NAMED_MAX = 10;

/** The key is added at the end, because a process that starts puts an unknown first key to use. */
export const addPayloadKey = async (pool: Storage['pool'], file: string): Promise<NextKey> => {
  const before = await readChecked(pool, file);
  const lines = linesOf(before);
  const used = await readUsedPayloadKeys(pool);
  const pending = lines.find((line) => lines.includes(NEXT + idOf(line)) && !used.includes(idOf(line)));
  const line = pending ?? newCodecLine();
  const keyId = idOf(line);
  const added = pending === undefined ? contentOf([...lines, NEXT + keyId, line]) : before;
  if (pending === undefined) writeKeyFile(file, before, added);
  const others = lines.filter((each) => each !== line && !each.startsWith(NEXT));
  const top = others.findIndex((each) => each !== '' && !each.startsWith('#'));
  return {
    keyId,
    resumed: pending !== undefined,
    claim: CLAIMS.hasPayloadKey(keyId),
    files: [file],
    use: (client) => registerPayloadKey(client, keyId).then(() => ({})),
    // A process signs with the first key until it has asked the database.
    finish: () => writeKeyFile(file, added, contentOf(others.toSpliced(top, 0, line))),
  };
};

/** Returns the ids of the keys that it has retired. They stay in the file, and go on decrypting old histories. */
export const retirePayloadKeys = async (storage: Storage, file: string, options: ChangeOptions): Promise<string[]> => {
  const { pool, store } = storage;
  const { byId } = parseCodecKeys((await readChecked(pool, file)).toString(), file);
  const inUse = await readPayloadKeyInUse(pool);
  if (inUse === undefined) throw new RotationRefused('key-file-outdated', `${file} has only retired keys. Copy it from a host where Holdfast runs.`);
  const retired = await readRetiredKeys(pool, 'payload-key');
  const keyIds = [...new Set([...byId.keys(), ...(await readUsedPayloadKeys(pool))])].filter((id) => id !== inUse.id && !retired.has(id)).sort();
  if (keyIds.length === 0) return [];
  const needing = await operationsFromBefore(store, inUse.at.getTime() + SWITCH_MS);
  if (needing.length > 0) {
    const named = `${needing.slice(0, NAMED_MAX).join(', ')}${needing.length > NAMED_MAX ? ', …' : ''}`;
    throw refused('key-still-needed', `These operations may need an earlier payload key: ${named}. Wait for them or cancel them, and repeat this command.`);
  }
  const use = (client: Parameters<typeof retireKeys>[0]): Promise<void> => retireKeys(client, 'payload-key', keyIds);
  const event = { type: 'InstallationKeysRetired', data: { key: 'payload-key', keyIds } } as const;
  await changeKeys(storage, { claim: CLAIMS.signsPayloadsWith(inUse.id), files: [file], use }, event, options);
  return keyIds;
};

/** Describes the open operations that were accepted before this time. */
const operationsFromBefore = async (store: EventStore, timeMs: number): Promise<string[]> => {
  const found: string[] = [];
  for (const stream of await store.listStreams(CLUSTER_STREAM_PREFIX)) {
    const cluster = (await store.readState(stream, CLUSTER_FOLD))?.state;
    if (cluster === undefined || cluster.status === 'absent') continue;
    for (const { operationId, kind } of [cluster.busyWith, cluster.backupWork].filter((operation) => operation !== undefined)) {
      const [accepted] = await store.readOperationBounds(operationId);
      if (accepted === undefined || Date.parse(accepted.at) < timeMs) found.push(`${operationId} (${kind} of ${cluster.name})`);
    }
  }
  return found;
};

/** Returns the file's content. Throws RotationRefused unless it has the key in use. */
const readChecked = async (pool: Storage['pool'], file: string): Promise<Buffer> => {
  if (!existsSync(file)) throw new RotationRefused('key-file-outdated', `${file} does not exist. Run this command on a host where Holdfast has run.`);
  await checkPayloadKeys(pool, file).catch((error: unknown) => {
    if (!(error instanceof PayloadKeyMissing)) throw error;
    throw new RotationRefused('key-file-outdated', `${file} lacks the payload key in use. Copy the file from a host that has it.`, { cause: error });
  });
  return readFileSync(file);
};

const linesOf = (content: Buffer): string[] =>
  content
    .toString()
    .trimEnd()
    .split(/\r?\n/)
    .map((line) => line.trim());
const contentOf = (lines: readonly string[]): Buffer => Buffer.from(`${lines.join('\n')}\n`);
const idOf = (line: string): string => line.split(/\s/)[0] ?? '';
