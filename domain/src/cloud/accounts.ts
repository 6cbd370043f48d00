// The cloud accounts of a project. Their credentials are secrets; events hold only a reference.
import { accept, refuse, type Decision } from '../kernel/decision.js';
import type { CloudAccountEntry, CloudRef } from '../ports/cloud.js';
import type { StateFold } from '../ports/event-store.js';

interface AccountData {
  project: string;
  accountId: string;
  name: string;
  provider: string;
}

/** One stream holds all accounts of a project, which keeps their names unique. */
export type CloudAccountEvent =
  | { type: 'CloudAccountAdded'; data: AccountData & { credentialsReference: string } }
  | { type: 'CloudAccountRotated'; data: AccountData & { credentialsReference: string } }
  | { type: 'CloudAccountRemoved'; data: AccountData }
  /** Recorded before the cloud is asked, so that no deletion can be missing from the audit. */
  | { type: 'CloudResourceReleased'; data: AccountData & { resource: CloudRef & { name: string } } };

export interface CloudAccount extends CloudAccountEntry {
  readonly credentialsReference: string;
  readonly createdAt: string;
  readonly rotatedAt?: string;
}

export const CLOUD_ACCOUNTS_STREAM_PREFIX = 'accounts-';
export const cloudAccountsStream = (project: string): string => `${CLOUD_ACCOUNTS_STREAM_PREFIX}${project}`;

export const CLOUD_ACCOUNTS_FOLD: StateFold<readonly CloudAccount[]> = {
  name: 'cloud-accounts',
  shape: 1,
  initial: [],
  evolve: (accounts, fact) => {
    const { type, data } = fact as unknown as CloudAccountEvent;
    switch (type) {
      case 'CloudAccountAdded': {
        const { accountId, ...rest } = data;
        return [...accounts, { id: accountId, ...rest, createdAt: fact.at }];
      }
      case 'CloudAccountRotated':
        return accounts.map((each) => (each.id === data.accountId ? { ...each, credentialsReference: data.credentialsReference, rotatedAt: fact.at } : each));
      case 'CloudAccountRemoved':
        return accounts.filter(({ id }) => id !== data.accountId);
      default:
        return accounts;
    }
  },
};

export const cloudAccountData = ({ project, id, name, provider }: CloudAccountEntry): AccountData => ({ project, accountId: id, name, provider });

/** @param accounts the project's present ones */
export const decideCloudAccount = (accounts: readonly CloudAccountEntry[], event: CloudAccountEvent): Decision<CloudAccountEvent> => {
  const { project, accountId, name } = event.data;
  if (event.type !== 'CloudAccountAdded')
    return accounts.some(({ id }) => id === accountId) ? accept(event) : refuse('not-found', 'unknown-account', `Cloud account ${name} has been removed.`);
  if (accounts.every((each) => each.name !== name)) return accept(event);
  const advice = `Choose another name, or replace its credentials with ./holdfast accounts rotate ${name}.`;
  return refuse('conflict', 'name-in-use', `Project ${project} already has a cloud account named ${name}. ${advice}`);
};
