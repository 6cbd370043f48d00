// Standbys. A document creates one and sets its delay. It never switches sites, detaches a standby or lets a stopped one go on.
import {
  canonicalEndpointChoice,
  inheritanceOf,
  NO_BACKUPS,
  settingsToFollow,
  type ClusterShape,
  type DeployClusterInput,
  type ExistingCluster,
} from '@holdfast/domain';
import { writeDuration } from '@holdfast/domain/grammar';
import { configureStandby } from '../standbys/configure-standby.js';
import { createStandby } from '../standbys/create-standby.js';
import { deployed, fixedFieldRefusals } from './deployment.js';
import type { ClusterDocument } from './document.js';
import { defined, withCluster, withEvents, wrong } from './findings.js';
import type { Aspect, ClusterState, DocumentRefusal, Finding, Outcome, Step, Surroundings } from './findings.js';
import { versionIn } from './version.js';

/** A standby takes these from its source, or has them only once it takes over. */
export const SOURCE_FIELDS = ['replication', 'locale', 'encoding', 'dnsName', 'acme', 'parameters', 'extensions', 'users', 'databases', 'cdc'] as const;

const isNamed = ({ id, name }: Pick<ClusterShape, 'id' | 'name'>, given: string | undefined): boolean => name === given || id === given;

/** Refuses what only a source's document may say, and a `standbyOf` that no switch of sites explains. */
export const standbyRefusals = (wanted: ClusterDocument, cluster: ExistingCluster | undefined, { sites = [] }: Surroundings): DocumentRefusal[] => {
  const { name, standbyOf } = wanted;
  if (standbyOf === undefined) return [];
  if (standbyOf === name) return [{ field: 'standbyOf', code: 'standby-of-itself', detail: `Cluster ${name} cannot be its own standby. Name its source.` }];
  const misplaced = SOURCE_FIELDS.filter((field) => wanted[field] !== undefined).map((field) => ({
    ...{ field, code: 'contradicting-fields' },
    detail: `A standby has no ${field} of its own. Move the field to the document of ${standbyOf}.`,
  }));
  if (cluster === undefined || sites.some((site) => isNamed(site, standbyOf))) return misplaced;
  const detail = cluster.standby
    ? `Cluster ${name} follows ${cluster.standby.sourceName}, and a document cannot change that. Write standbyOf: ${cluster.standby.sourceName}.`
    : `Cluster ${name} takes writes, and cannot become a standby of ${standbyOf}. Remove standbyOf, or create a standby of another name.`;
  return [{ field: 'standbyOf', code: 'cannot-change', detail }];
};

/** The creation of a standby whose name is free. */
export const standbyCreationOf = (wanted: ClusterDocument, { source, now }: Surroundings): Finding => {
  const { name, standbyOf, delay: delayMs = 0, allowlist = [], backups } = wanted;
  if (source === undefined) return wrong('standbyOf', 'unknown-source', `There is no cluster ${standbyOf}. Create it first, or list it before ${name}.`);
  const input = defined({
    ...Object.fromEntries(Object.entries(wanted).filter(([field]) => field in createStandby.input)),
    version: versionIn(wanted, source.cluster.engine),
    delayMs: delayMs === 0 ? undefined : delayMs,
    // It starts with the source's list, if that has one. Another list is a later change.
    allow: allowlist.length === 0 || source.cluster.allowlist?.length ? undefined : allowlist,
    noBackups: backups?.repositories.length === 0 || undefined,
    private: wanted.private === true || undefined,
  });
  const step: Step = {
    key: 'deploy',
    field: 'standbyOf',
    summary: `Create ${name} as a standby of ${source.cluster.name}${delayMs === 0 ? '' : `, delayed by ${writeDuration(delayMs)}`}.`,
    call: { operation: createStandby, input, on: withCertifiedNodes(source) },
    review: ({ shape }) => {
      const [unlike] = fixedFieldRefusals({ ...wanted, account: undefined }, shape as ExistingCluster, {});
      return unlike && wrong(unlike.field, unlike.code, `A standby of ${standbyOf} cannot have this ${unlike.field}. Leave the field out.`);
    },
    after: (_, planned) => created(source, planned, now),
  };
  return { step };
};

/** A node that is only projected has no address yet, and will get a certificate with it. */
const withCertifiedNodes = (state: ClusterState): ClusterState => {
  const certificate = { issuedAt: '', expiresAt: '', names: [], onlyEncrypted: true };
  return withCluster(state, { nodes: state.cluster.nodes.map((node) => (node.address === undefined ? { ...node, certificate } : node)) });
};

const created = ({ cluster: source, backups: { policy } }: ClusterState, planned: Outcome, now: Date): ClusterState => {
  const state = { ...deployed((planned.input as DeployClusterInput).allowlist ?? [], planned), backups: { ...NO_BACKUPS, ...(policy && { policy }) } };
  const { settings: { alternativeNames: _, ...settings } = {}, window, pool } = inheritanceOf('clone', source, now);
  const clusterId = state.cluster.id;
  return withEvents(withCluster(state, { ...settings, ...(pool && { pool: { port: 0, ...pool } }) }), [
    { type: 'SourceSettingsAdopted', data: { clusterId, ...settingsToFollow(source, state.cluster) } },
    ...(window ? [{ type: 'MaintenanceWindowSet' as const, data: { clusterId, window } }] : []),
  ]);
};

/** Leaves out the fields that differ only because of the cluster's present role. A switch takes termination protection along. */
export const asOfSite = (wanted: ClusterDocument, { standby }: ExistingCluster, { sites = [] }: Surroundings): ClusterDocument => {
  if (standby === undefined) return wanted.standbyOf === undefined ? wanted : { ...wanted, terminationProtection: wanted.terminationProtection || undefined };
  const [{ dnsName }, { replication }] = [canonicalEndpointChoice(wanted), wanted];
  const hasMoved = sites.some(({ endpointOnNodes }) => endpointOnNodes?.dnsName === dnsName);
  return { ...wanted, ...(hasMoved && { dnsName: undefined }), ...(replication === 'sync' && standby.isSync === true && { replication: undefined }) };
};

/** Whether the document describes a standby that has taken the writes over. */
const hasTakenOver = ({ standbyOf }: ClusterDocument, { standby }: ExistingCluster): boolean => standbyOf !== undefined && standby === undefined;

/** What was written for a standby, such as fewer nodes or no backups, must not reach the site that now takes the writes. */
export const takeOverRefusals = (wanted: ClusterDocument, cluster: ExistingCluster, changes: readonly Pick<Step, 'field' | 'summary'>[]): DocumentRefusal[] =>
  (hasTakenOver(wanted, cluster) ? changes : []).map(({ field, summary }) => ({
    ...{ field, code: 'sites-switched' },
    detail: `This document describes a standby, but ${cluster.name} takes the writes now. Remove its standbyOf before this change: ${summary}`,
  }));

export const sites: Aspect = (wanted, { cluster }) => {
  const { name, standby } = cluster;
  const { standbyOf } = wanted;
  if (hasTakenOver(wanted, cluster)) {
    return [{ note: `${name} has taken the writes over from ${standbyOf}, and keeps them. Switch back, or move standbyOf to the document of ${standbyOf}.` }];
  }
  if (standby === undefined) return [];
  const { sourceId: id, sourceName, stopAt } = standby;
  return [
    ...(isNamed({ id, name: sourceName }, standbyOf) ? [] : [`${name} is a standby of ${sourceName}, and stays one. Its addresses refuse writes.`]),
    ...(stopAt === undefined ? [] : [`${name} was told to stop at ${stopAt}, and stays there until: ./holdfast standbys configure ${name} --resume`]),
  ].map((note) => ({ note }));
};

export const delay: Aspect = (wanted, { cluster }) => {
  const { delay: delayMs } = wanted;
  const { name, standby } = cluster;
  const present = standby?.delayMs ?? 0;
  if (delayMs === undefined || delayMs === present || hasTakenOver(wanted, cluster)) return [];
  if (standby === undefined) return [wrong('delay', 'not-a-standby', `Cluster ${name} is no standby, so it has no delay. Remove the field.`)];
  const inWords = (ms: number): string => (ms === 0 ? 'none' : writeDuration(ms));
  const dataLoss = `With a shorter delay, ${name} applies commits that it has held back, and can no longer be stopped before them.`;
  const step: Step = {
    key: `delay:${delayMs}`,
    field: 'delay',
    summary: `Change the delay from ${inWords(present)} to ${inWords(delayMs)}.`,
    call: { operation: configureStandby, input: { delayMs } },
    ...(delayMs < present && standby.stopAt === undefined && { dataLoss }),
    after: (state) => withCluster(state, { standby: { ...standby, delayMs: delayMs === 0 ? undefined : delayMs } }),
  };
  return [{ step }];
};
