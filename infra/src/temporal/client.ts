import { Client, Connection, WorkflowExecutionAlreadyStartedError, type WorkflowStartOptions } from '@temporalio/client';
import type { DataConverter } from '@temporalio/common';
import proto from '@temporalio/proto';

/** Where Temporal is, and how payloads are read: see `createDataConverter`. */
export interface TemporalPlace {
  /** host:port */
  readonly address: string;
  readonly namespace: string;
  readonly dataConverter: DataConverter;
}

const CONNECT_TIMEOUT_MS = 3_000;
/** gRPC's default backoff grows to two minutes, during which a recovered Temporal would still appear to be down. */
const RECONNECT_MS_MAX = 2_000;
/** Longer than any answer of a healthy server; callers try again themselves. */
export const CALL_TIMEOUT_MS = 5_000;

/** Connects lazily, so that a process can start while Temporal is down. Close it with `client.connection.close()`. */
export const connectTemporal = ({ address, namespace, dataConverter }: TemporalPlace): Client =>
  new Client({ connection: Connection.lazy({ address, connectTimeout: CONNECT_TIMEOUT_MS, channelArgs: { 'grpc.max_reconnect_backoff_ms': RECONNECT_MS_MAX } }), namespace, dataConverter });

/** Limits the calls to `CALL_TIMEOUT_MS`. By default the client retries an unreachable server for minutes. */
export const withinCallTimeout = <R>(client: Client, calls: () => Promise<R>): Promise<R> => client.withDeadline(Date.now() + CALL_TIMEOUT_MS, calls);

/** Start options without the workflow ID policies, which the functions below set. */
export type StartOrder = { readonly workflowType: string } & Omit<WorkflowStartOptions, 'workflowIdReusePolicy' | 'workflowIdConflictPolicy'>;

/**
 * Starts a workflow unless its id was ever used, and reports whether it did. Throws the client's error while Temporal is unreachable:
 * the start may then have happened, and a repeat is harmless.
 */
export const startOnce = (client: Client, order: StartOrder): Promise<boolean> => start(client, order, 'REJECT_DUPLICATE');

/** Starts a workflow unless one with its id is running. Used after an earlier run was terminated externally. */
export const startAgain = (client: Client, order: StartOrder): Promise<boolean> => start(client, order, 'ALLOW_DUPLICATE');

/** Starts a workflow, terminating any running one with the same id. */
export const startInstead = (client: Client, order: StartOrder): Promise<boolean> => start(client, order, 'ALLOW_DUPLICATE', 'TERMINATE_EXISTING');

const start = async (client: Client, { workflowType, ...options }: StartOrder, reuse: 'REJECT_DUPLICATE' | 'ALLOW_DUPLICATE', conflict: 'FAIL' | 'TERMINATE_EXISTING' = 'FAIL'): Promise<boolean> => {
  try {
    await withinCallTimeout(client, () => client.workflow.start(workflowType, { ...options, workflowIdReusePolicy: reuse, workflowIdConflictPolicy: conflict }));
    return true;
  } catch (error) {
    if (error instanceof WorkflowExecutionAlreadyStartedError) return false;
    throw error;
  }
};

const { IndexedValueType } = proto.temporal.api.enums.v1;

/** Name and type of each search attribute that is wanted. */
export type WantedAttributes = Readonly<Record<string, 'Keyword' | 'Bool'>>;

const TYPES = { Keyword: IndexedValueType.INDEXED_VALUE_TYPE_KEYWORD, Bool: IndexedValueType.INDEXED_VALUE_TYPE_BOOL } as const;

/** A search attribute of this name exists with another type; Temporal cannot change it. */
export class SearchAttributeConflict extends Error {
  override readonly name = 'SearchAttributeConflict';
}

/** Makes the search attributes that the namespace lacks. Needs Temporal; throws what its client throws, and SearchAttributeConflict. */
export const ensureSearchAttributes = async (client: Client, wanted: WantedAttributes): Promise<void> => {
  const { namespace } = client.options;
  const { operatorService } = client.connection;
  await withinCallTimeout(client, async () => {
    const missing = missingAmong(wanted, (await operatorService.listSearchAttributes({ namespace })).customAttributes);
    if (Object.keys(missing).length === 0) return;
    try {
      await operatorService.addSearchAttributes({ namespace, searchAttributes: missing });
    } catch (error) {
      // Another process was faster.
      const left = missingAmong(wanted, (await operatorService.listSearchAttributes({ namespace })).customAttributes);
      if (Object.keys(left).length > 0) throw error;
    }
  });
};

const missingAmong = (wanted: WantedAttributes, existing: Readonly<Record<string, number>>): Record<string, number> => {
  const missing: Record<string, number> = {};
  for (const [name, type] of Object.entries(wanted)) {
    if (existing[name] === undefined) missing[name] = TYPES[type];
    else if (existing[name] !== Number(TYPES[type])) throw new SearchAttributeConflict(`Temporal has a search attribute ${name} that is not a ${type}.`);
  }
  return missing;
};
