import type { CatalogueEngine, ClusterMode } from '../catalogue/engine-traits.js';
import type { Feature } from '../catalogue/evidence.js';
import { findProvider } from '../catalogue/providers.js';
import { choicesNeedingPreview, evidenceFor, FEATURE_TITLES, previewsOf, providerOf, unmaintainedNoticeOf } from '../catalogue/support.js';
import type { Fault } from '../kernel/decision.js';
import { CLUSTER_MODES, type DeployClusterInput } from './deployment.rules.js';
import { topologyOf } from './topology.js';

type Choice = Pick<DeployClusterInput, 'engine' | 'version' | 'mode' | 'replication' | 'provider' | 'preview' | 'extensions'>;

const titlesOf = (features: readonly Feature[]): string => features.map((feature) => FEATURE_TITLES[feature]).join(', ');

/** The untested features that a cluster of this shape has, or can be given. */
const untestedIn = (engine: CatalogueEngine, choice: Choice): Feature[] => {
  const { hasShardPrimaries, hasOnePrimary, agreesOnCommits, archivesLog } = topologyOf(choice);
  const absent: Feature[] = [
    ...CLUSTER_MODES.filter((mode) => mode !== choice.mode).flatMap((mode) => [mode, `encryption:${mode}` as const]),
    ...(['async', 'sync'] as const).filter((kind) => agreesOnCommits || kind !== choice.replication),
    ...(hasShardPrimaries ? [] : (['sharding'] as const)),
    ...(archivesLog ? [] : (['pointInTimeRecovery'] as const)),
    ...(hasOnePrimary ? [] : (['pool'] as const)),
    // The operations that add these warn of them.
    ...(choice.extensions === undefined ? (['extensions'] as const) : []),
    'changeCapture',
  ];
  return previewsOf(engine, choice.version).filter((feature) => !absent.includes(feature));
};

/** Refuses a preview that was not asked for. Only for empty clusters: a backup is restored whatever the standing of its engine. */
export const previewFaults = (engine: CatalogueEngine, choice: Choice): Fault[] => {
  const needs = choicesNeedingPreview(engine, choice.version).some((each) => each === choice.mode || each === choice.replication);
  if (!needs || choice.preview === true) return [];
  const detail =
    `This deployment of ${engine.title} ${choice.version} is a preview. Not tested on a real server: ${titlesOf(untestedIn(engine, choice))}. ` +
    'To deploy it anyway, add --preview (in the API: "preview": true).';
  return [{ field: 'preview', code: 'preview-required', detail }];
};

const providerWarnings = (engine: CatalogueEngine, choice: Choice): string[] => {
  const isAlike = (mode: ClusterMode): boolean => topologyOf({ ...choice, mode }) === topologyOf(choice);
  const evidence = CLUSTER_MODES.filter(isAlike).flatMap((mode) => evidenceFor(engine, choice.version, mode));
  const providers = [...new Set(evidence.map(providerOf))];
  if (providers.length === 0 || providers.includes(choice.provider)) return [];
  return [`${engine.title} ${choice.version} in mode ${choice.mode} was not tested on provider ${choice.provider}, only on ${providers.join(' and ')}.`];
};

/** What the plan of a new cluster says about what was not tested, and about an engine that is no longer maintained. */
export const supportWarnings = (engine: CatalogueEngine, choice: Choice): string[] => {
  const untested = untestedIn(engine, choice);
  return [
    unmaintainedNoticeOf(engine, choice.version),
    ...previewWarnings(engine, choice.version, untested),
    ...providerWarnings(engine, choice),
    findProvider(choice.provider)?.untested,
  ].filter((warning) => warning !== undefined);
};

/** Warns of those of the features that are previews. */
export const previewWarnings = (engine: CatalogueEngine, version: string, features: readonly Feature[]): string[] => {
  const untested = previewsOf(engine, version).filter((feature) => features.includes(feature));
  return untested.length === 0 ? [] : [`Preview, not tested on a real server of ${engine.title} ${version}: ${titlesOf(untested)}.`];
};
