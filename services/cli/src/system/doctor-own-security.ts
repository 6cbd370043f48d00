// What `doctor --security` finds out about the installation on this computer.
import { existsSync, statSync } from 'node:fs';
import { DAY_MS, describeListener, findKnownPort, isLoopback, messageOf } from '@holdfast/domain';
import { listenersCommand, parseListeners } from '@holdfast/infra/listeners';
import { runProgram } from '@holdfast/infra/toolchain';
import { listSecrets, type ListedSecret } from '../secrets/inventory.js';
import { withoutOwnerId } from '../secrets/replacements.js';
import { portsOfParts } from '../stack/own-ports.js';
import type { PartStatus } from '../stack/part.js';
import { withStorage, type StackPlaces } from '../stack/stack-places.js';
import { bad, good, note, type Finding } from './finding.js';
import { checkSharedAccount } from './shared-account.js';

const LIST_MS = 20_000;
const OLD_DAYS = 365;

export const checkOwnSecurity = async (places: StackPlaces, parts: readonly PartStatus[]): Promise<Finding[]> => [
  ...(await Promise.all(parts.map((part) => checkListeners(places, part)))).flat(),
  ...checkConnections(places),
  ...checkKeyFiles(places),
  ...checkSharedAccount(places.home),
  ...(await checkSecrets(places)),
];

const checkListeners = async ({ ports, configuration }: StackPlaces, { name, pid }: PartStatus): Promise<Finding[]> => {
  if (pid === undefined) return [];
  const what = `ports of ${name}`;
  const { listeners } = parseListeners((await runProgram(listenersCommand([pid]), { timeoutMs: LIST_MS })).text, 'held');
  if (listeners.length === 0) return [note(what, `not checked: the sockets of pid ${pid} cannot be read`, 'Run this command as root.')];
  const known = portsOfParts(ports, configuration.monitoring?.port)[name];
  const findings = listeners.flatMap((listener) => {
    const [at, use] = [describeListener(listener), findKnownPort(known, listener)];
    if (use === undefined) return [bad(what, `listens on ${at}, where Holdfast opens no port`, `See: ./holdfast logs ${name}`)];
    const advice = 'Let only a proxy with TLS, or your monitoring, reach it. See docs/reference/ports.generated.md';
    return isLoopback(listener.address) ? [] : [note(what, `${at} (${use.purpose}) has no TLS, and is not on loopback`, advice)];
  });
  return findings.length > 0 ? findings : [good(what, `${listeners.length}, all known and on loopback`)];
};

const isRemote = (address: string): boolean => !/(?:^|[@/])(?:localhost|127\.[\d.]+|\[::1\])(?:[:/]|$)/.test(address);

const checkConnections = ({ configuration: { temporal, databaseUrl } }: StackPlaces): Finding[] => {
  const findings: Finding[] = [];
  const hasTls = temporal.variables['TEMPORAL_TLS'] !== 'false' && Object.keys(temporal.variables).some((name) => /^TEMPORAL_(?:TLS|API_KEY)/.test(name));
  if (isRemote(temporal.address) && !hasTls)
    findings.push(note('Temporal', 'is reached without TLS', 'See docs/how-to/run-in-production.md#your-own-temporal'));
  if (isRemote(temporal.address) && !temporal.encrypt) findings.push(note('Temporal', 'can read the payloads', 'Set HOLDFAST_ENCRYPT_PAYLOADS=yes.'));
  if (isRemote(databaseUrl) && !/[?&]sslmode=(?:require|verify-)/.test(databaseUrl)) {
    findings.push(note("Holdfast's database", 'is reached without TLS', 'Add sslmode=verify-full to HOLDFAST_DATABASE_URL.'));
  }
  return findings;
};

const checkKeyFiles = ({ configuration: { keys, tokenFile, vault } }: StackPlaces): Finding[] =>
  [keys.secrets, keys.codec, keys.answerSigning, tokenFile, vault?.tokenFile ?? []]
    .flat()
    .filter((file) => existsSync(file) && (statSync(file).mode & 0o006) !== 0)
    .map((file) => bad('key files', `every user may read or change ${file}`, `Run: chmod o= ${file}`));

const checkSecrets = async (places: StackPlaces): Promise<Finding[]> => {
  try {
    return judgeSecrets(await withStorage(places, (storage) => listSecrets(places, storage)), Date.now());
  } catch (problem) {
    return [bad('secrets', `not checked: ${messageOf(problem)}`, "Run this command as the owner of Holdfast's home, while Holdfast runs.")];
  }
};

/** One finding for the old secrets that one command replaces. */
const judgeSecrets = (secrets: readonly ListedSecret[], nowMs: number): Finding[] => {
  const old = secrets.filter(({ since, replaceWith }) => replaceWith !== undefined && since !== null && nowMs - Date.parse(since) > OLD_DAYS * DAY_MS);
  const findings = [...new Map(old.map(({ owner, replaceWith }) => [replaceWith, owner]))].map(([command, owner]) => {
    const names = old.filter(({ replaceWith }) => replaceWith === command).map(({ name }) => withoutOwnerId(name));
    return note(`secrets of ${owner}`, `older than ${OLD_DAYS} days: ${names.join(', ')}`, `Run: ${command}`);
  });
  if (findings.length === 0) findings.push(good('secrets', `none that can be replaced is known to be older than ${OLD_DAYS} days`));
  if (secrets.some(({ name, wrappedBy }) => name === 'master-key' && wrappedBy === undefined)) {
    findings.push(note('master key', 'is not encrypted by a key service', 'See: ./holdfast secrets rotate master-key --help'));
  }
  return findings;
};
