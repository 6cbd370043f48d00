import { X509Issuer } from '@holdfast/infra/certificates';
import { certificateNames, type EngineNode, type Identity, type ServerAddress, type ServerIdentity } from '@holdfast/domain';

const issuer = new X509Issuer();
const HOUR_MS = 3_600_000;
/** A run of all benchmarks takes hours, in one process. */
const inADay = (): Date => new Date(Date.now() + 24 * HOUR_MS);

const makeAuthority = (): Promise<Identity> => issuer.makeAuthority({ name: 'Holdfast test', issuedAt: new Date(), expiresAt: inADay() });
const ours = makeAuthority();
const anothers = makeAuthority();

interface Wanted {
  /** Default: a day from now. */
  readonly expiresAt?: Date;
  /** Whether another authority signs it. */
  readonly isForeign?: boolean;
}

/** A certificate for a node, of the authority that all nodes of the tests share. */
export const identityFor = async ({ name, machine }: EngineNode, { expiresAt = inADay(), isForeign = false }: Wanted = {}): Promise<ServerIdentity> => {
  const authority = await (isForeign ? anothers : ours);
  const identity = await issuer.issue(authority, { name, addresses: certificateNames({}, machine), issuedAt: new Date(Date.now() - HOUR_MS), expiresAt });
  return { ...identity, authority: authority.certificate, onlyEncrypted: true };
};

const certified = new Map<string, string>();
/** By which a test's own client knows the server at an address; undefined for one that has no certificate. */
export const authorityAt = (host: string): string | undefined => certified.get(host);

const members: ServerAddress[] = [];
/** Makes the node a member of the one cluster that all nodes of a test file form. */
const enrol = (node: EngineNode): EngineNode => {
  members.unshift({ name: node.name, port: node.port, machine: node.machine });
  return Object.assign(node, { members });
};

interface Installing {
  install(node: EngineNode): Promise<void>;
  certify?(node: EngineNode, identity: ServerIdentity): Promise<boolean>;
}

/** Installs the server, and gives it a certificate where it can have one, as operations do. From then on the node is asked for it. */
export const installWithCertificate = async (engine: Installing, node: EngineNode): Promise<void> => {
  await engine.install(enrol(node));
  const identity = await identityFor(node);
  certified.delete(node.machine.address);
  if (!(await engine.certify?.(node, identity))) return;
  certified.set(node.machine.address, identity.authority);
  Object.assign(node, { authority: identity.authority, onlyEncrypted: true });
};
