import { withoutOwnerId } from './replacements.js';

const TEXT = 'Nothing: an identifier';

/** By reference, the first match counts. A cluster's id is left out of the references under `cluster/`, `backup/` and `cloud/`. */
const PURPOSES: readonly (readonly [RegExp, string])[] = [
  [/^cluster\/superuser$/, "The cluster's servers, as superuser"],
  [/^cluster\/replication$/, "Replication from the cluster's servers"],
  [/^cluster\/application$/, "The cluster's database, as the application"],
  [/^cluster\/administrator$/, "The cluster's databases, as the administrator"],
  [/^cluster\/cdc$/, "The cluster's stream of changes"],
  [/^cluster\/(rotation|former)\//, "The cluster's databases, with a login's former password"],
  [/^cluster\/users\//, "The cluster's databases, as a database user"],
  [/^cluster\/pool$/, "The pool's lookup of users and their password hashes"],
  [/^cluster\/check$/, "The cluster's servers, as the endpoint's health check"],
  [/^cluster\/next-password\//, "The cluster's servers, with a password of an unfinished rotation"],
  [/^cluster\/authority$/, "The cluster's CA: it signs the servers' certificates"],
  [/^cluster\/next-authority\//, "The cluster's next CA: clients are told to trust it"],
  [/^cluster\/public-certificate$/, "The cluster's DNS name: its pooled address shows this certificate"],
  [/^acme-account\//, "The account at the ACME server, which can order and revoke the clusters' public certificates"],
  [/^cluster\/group-identity$/, "Nothing by itself: it names the cluster's group of nodes"],
  [/^cluster\/input\//, "What an operation was given access to, such as a migration's source"],
  [/^cluster\/rehears/, 'Nothing: statements and plans of a rehearsal'],
  [/^cluster\/schema-change\//, 'Nothing, unless the rehearsed SQL file holds a password'],
  [/^cluster\/compared-rows$/, 'Nothing: samples of the rows that a comparison has found'],
  [/^backup\/(key$|rotated-key\/)/, "The cluster's backups: it decrypts them"],
  [/^backup\/manifest$/, "The manifests of the cluster's backups: it signs them"],
  [/^backup\/login\//, "A repository of the cluster's backups"],
  [/^backup\/data-bucket$/, "The bucket with the cluster's data"],
  [/^backup\/folder\//, TEXT],
  [/^backup\/(application|administrator|cdc|former\/|users\/)/, "A login in the deleted cluster's backups"],
  [/^cloud\/login$/, "The cluster's cloud machines, as root over SSH"],
  [/^(cloud\/login|host\/.*)\/former$/, 'SSH keys that servers may still accept, until rotate-keys is repeated'],
  [/^cloud\/host\//, "A cloud machine's identity at its first SSH contact"],
  [/^host\//, 'The host or its jump host, over SSH'],
  [/^cloud-account\//, "A cloud account's API"],
  [/^default-repository\//, 'A default backup repository'],
  [/^alert-channel\//, 'An alert channel: its address and signing key'],
  [/^installation\//, TEXT],
];

/** Says what a stored secret opens. */
export const purposeOf = (reference: string): string => {
  const general = withoutOwnerId(reference);
  return PURPOSES.find(([pattern]) => pattern.test(general))?.[1] ?? 'Not known to this version of Holdfast';
};
