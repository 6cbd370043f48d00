import { WorkflowExecutionAlreadyStartedError, type Client, type WorkflowStartOptions } from '@temporalio/client';
import proto from '@temporalio/proto';
import { GRPC, hasStatus, TemporalProblem } from './connection.js';

/** Longer than any answer of a healthy server; callers try again themselves. */
export const CALL_TIMEOUT_MS = 5_000;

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

/**
 * Registers the search attributes that the namespace lacks. Throws what the client throws, and TemporalProblem if one has another type,
 * or is missing and this client may not register it.
 */
export const ensureSearchAttributes = (client: Client, wanted: WantedAttributes): Promise<void> =>
  withinCallTimeout(client, async () => {
    const { namespace } = client.options;
    const missing = await findMissing(client, wanted);
    if (missing.length === 0) return;
    try {
      await client.connection.operatorService.addSearchAttributes({ namespace, searchAttributes: Object.fromEntries(missing.map(([name, type]) => [name, TYPES[type]])) });
    } catch (error) {
      // Another process may have been faster.
      const left = await findMissing(client, wanted);
      if (left.length === 0) return;
      if (!isForbidden(error)) throw error;
      const command = `temporal operator search-attribute create --namespace ${namespace} ${left.map(([name, type]) => `--name ${name} --type ${type}`).join(' ')}`;
      throw new TemporalProblem(`Namespace ${namespace} lacks search attributes that Holdfast is not permitted to register; add them to the namespace in Temporal Cloud, or run as an administrator: ${command}`, true);
    }
  });

const isForbidden = (error: unknown): boolean => hasStatus(error, GRPC.permissionDenied, GRPC.unauthenticated, GRPC.unimplemented);

const findMissing = async (client: Client, wanted: WantedAttributes): Promise<[string, WantedAttributes[string]][]> => {
  const { namespace } = client.options;
  const entries = Object.entries(wanted);
  try {
    const { customAttributes: existing } = await client.connection.operatorService.listSearchAttributes({ namespace });
    for (const [name, type] of entries) {
      if (existing[name] === undefined || Number(existing[name]) === Number(TYPES[type])) continue;
      throw new TemporalProblem(`Namespace ${namespace} has a search attribute ${name} that is not a ${type}; use another namespace, or run: temporal operator search-attribute remove --namespace ${namespace} --name ${name}`, true);
    }
    return entries.filter(([name]) => existing[name] === undefined);
  } catch (error) {
    if (!isForbidden(error)) throw error;
    const found = await Promise.all(entries.map(([name, type]) => isSearchable(client, `${name} = ${type === 'Bool' ? 'true' : "'none'"}`)));
    return entries.filter((_, index) => !found[index]);
  }
};

/** Temporal Cloud has no operator service for its users. Any client may run a query, which is invalid if its attribute does not exist. */
const isSearchable = async (client: Client, query: string): Promise<boolean> => {
  try {
    await client.workflowService.countWorkflowExecutions({ namespace: client.options.namespace, query });
    return true;
  } catch (error) {
    if (hasStatus(error, GRPC.invalidArgument)) return false;
    throw error;
  }
};
