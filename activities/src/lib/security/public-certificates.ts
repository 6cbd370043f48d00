// The certificates that were ordered for a cluster by ACME. They are stored, so that no move of the pool and no repeated step needs the CA.
import {
  AcmeFailed,
  allEncrypt,
  isDueForRenewal,
  publicCertificateReference,
  SecretNotFound,
  type ExistingCluster,
  type PublicIdentity,
  type Secrets,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { ConditionNotMet } from '../calls/failures.js';
import type { Certifier } from './certifier.js';

/** Of an activity whose CA does not answer. After that the operation fails, and frees the cluster's lock. */
const ATTEMPTS_MAX = 3;

interface Stored extends PublicIdentity {
  readonly directory: string;
  readonly orderedBy: string;
}

/** Stores a certificate for the name, unless a fresh one of the same CA is there. */
export const ensurePublicCertificate = async ({ clusters, clock }: Certifier, context: StepContext, name: string, isForced: boolean): Promise<void> => {
  const { ledger, secrets, drivers } = clusters;
  const { acme } = drivers;
  const cluster = await ledger.held(context);
  if (acme === undefined) throw refused('acme-not-configured', 'This worker knows no ACME server. Set HOLDFAST_ACME_DIRECTORY for every worker.');
  if (!allEncrypt(cluster)) {
    throw refused('no-encryption', `Not every server of ${cluster.name} has a certificate. First run ./holdfast clusters renew-certificates ${cluster.name}`);
  }
  const known = (await readStored(secrets, cluster)).find((each) => each.name === name && each.directory === acme.directory);
  if (known !== undefined && (known.orderedBy === context.operationId || !(isForced || isDueForRenewal(known, clock.now())))) return;
  const { cancelled, info } = Context.current();
  // A failover must not wait for the CA.
  const ordered = await Promise.race([acme.order(name), cancelled]).catch((error: unknown) => {
    if (!(error instanceof AcmeFailed)) throw error;
    throw new ConditionNotMet(error.code, error.message, undefined, error.code !== 'acme-unreachable' || info.attempt >= ATTEMPTS_MAX);
  });
  const shown = (await ledger.held(context)).pool?.publicCertificate?.name;
  const kept = (await readStored(secrets, cluster)).filter((each) => each.name === shown && shown !== name);
  const stored: Stored[] = [{ ...ordered, directory: acme.directory, orderedBy: context.operationId }, ...kept];
  await secrets.put(publicCertificateReference(cluster.id), JSON.stringify(stored));
};

/** The certificate for the cluster's name, or else the one that the pool has shown so far. */
export const publicIdentityOf = async (secrets: Secrets, cluster: ExistingCluster): Promise<PublicIdentity> => {
  const stored = await readStored(secrets, cluster);
  const named = (name: string | undefined): Stored | undefined => stored.find((each) => each.name === name);
  const found = named(cluster.endpointOnNodes?.dnsName) ?? named(cluster.pool?.publicCertificate?.name);
  if (found !== undefined) return found;
  throw refused('secret-not-found', `The public certificate of ${cluster.name} is lost. Order another: ./holdfast clusters enable-acme ${cluster.name}`);
};

const readStored = async (secrets: Secrets, { id }: ExistingCluster): Promise<Stored[]> => {
  try {
    return JSON.parse(await secrets.get(publicCertificateReference(id))) as Stored[];
  } catch (error) {
    if (error instanceof SecretNotFound) return [];
    throw error;
  }
};

const refused = (code: string, message: string): Error => new ConditionNotMet(code, message, undefined, true);
