import { withCommandNameIn } from '@holdfast/domain/grammar';
import { HoldfastClient, HoldfastError, type Schemas } from '@holdfast/client';
import { transport } from './transport.js';

export type { Schemas };
export type Cluster = Schemas['Cluster'];
export type ClusterNode = Schemas['Node'];
export type Fact = Schemas['Fact'];

/** Packing changes it to `holdfast`, as in all of the dashboard's own texts: see scripts/lib/assemble-package.mjs. */
const COMMAND = './holdfast';

/** The project that this tab shows. Its requests name it, since another tab can move the session to a project that has the same names. */
export const shown: { project?: string | undefined } = {};

/** Some requests wait for a cloud or a repository, so none has a time limit. An API that is away is reported at once: screens load again when it is back. */
const request = <T>(method: string, path: string, options?: object): Promise<T> => {
  const project = path === '/v1/session' ? undefined : shown.project;
  return new HoldfastClient({ url: location.origin, project, timeoutMs: Infinity, retryMs: 0, transport }).request<T>(method, path, options);
};
const route = (method: string) => <T>(path: string, options?: object): Promise<T> => request<T>(method, path, options);

/** The typed client. The session's cookie authenticates it. Pass its results to `answer`. */
export const api: Pick<HoldfastClient, 'GET' | 'POST' | 'PUT' | 'DELETE'> = { GET: route('GET'), POST: route('POST'), PUT: route('PUT'), DELETE: route('DELETE') };

/** A problem+json answer of the API. Status 0 means that the API was not reached. */
export class ApiProblem extends Error {
  override readonly name = 'ApiProblem';
  constructor(
    readonly status: number,
    readonly document: Partial<Schemas['Problem']>,
  ) {
    super(document.detail ?? `The API answered with status ${status}.`);
  }

  /** What is wrong with a field of the request, or with an entry of it. */
  faultOf(field: string): string | undefined {
    const faults = this.document.errors?.filter((fault) => fieldOf(fault) === field) ?? [];
    return faults.length === 0 ? undefined : faults.map(({ detail }) => detail).join(' ');
  }
}

const fieldOf = ({ field }: { field: string }): string => field.replace(/^input\./, '').split('.')[0] ?? '';

export const hasCode = (error: unknown, code: string): error is ApiProblem => error instanceof ApiProblem && error.document.code === code;

/** For the `error` of an input. */
export const faultOf = (error: unknown, field: string): string | undefined => (error instanceof ApiProblem ? error.faultOf(field) : undefined);

/** What is left of an error once the faults of these fields are shown at their inputs; null if nothing is. */
export const beyondFields = (error: unknown, fields: readonly string[]): unknown => {
  if (!(error instanceof ApiProblem) || !fields.some((field) => error.faultOf(field) !== undefined)) return error;
  const errors = error.document.errors?.filter((fault) => !fields.includes(fieldOf(fault))) ?? [];
  return errors.length === 0 ? null : new ApiProblem(error.status, { ...error.document, errors, detail: errors.map(({ detail }) => detail).join(' ') });
};

/** Dispatches `unauthenticated` when the API no longer accepts the session. */
export const sessionEvents = new EventTarget();

/** Returns the body of a successful answer. Throws ApiProblem otherwise. */
export const answer = async <T>(result: Promise<T>): Promise<T> => {
  try {
    return withCommandNameIn(COMMAND, await result);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    if (error.status === 401) sessionEvents.dispatchEvent(new Event('unauthenticated'));
    if (error.code !== 'api-unreachable') throw new ApiProblem(error.status ?? 400, withCommandNameIn(COMMAND, error.problem as Partial<Schemas['Problem']>));
    const doubt = error.outcome === 'unknown' ? ' The change may have been made.' : '';
    const detail = `The API is unreachable.${doubt} Your clusters keep running. To see what is wrong, run ./holdfast status.`;
    throw new ApiProblem(0, { title: 'Holdfast cannot be reached', code: 'unreachable', detail });
  }
};

/** As `answer`, for a route that is known only at run time, such as that of an operation. */
export const send = <T>(method: string, path: string, body?: unknown, headers: Record<string, string> = {}): Promise<T> => answer(request<T>(method, path, { body, headers }));

/** Offers a text as a file to save. */
export const saveFile = (name: string, text: string): void => {
  const link = Object.assign(document.createElement('a'), { href: URL.createObjectURL(new Blob([text])), download: name });
  link.click();
  URL.revokeObjectURL(link.href);
};

/** Reports whether a request got no answer. The shell's banner says so already. */
export const isApiAway = (error: unknown): boolean => error instanceof ApiProblem && error.status === 0;
