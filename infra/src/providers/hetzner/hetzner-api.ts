import type { CloudLabels } from '@holdfast/domain';
import type { CloudAccess, CloudTime } from '../cloud/cloud-access.js';
import { poll, readPages } from '../cloud/reading.js';
import { RestClient, type RestAnswer, type RestRequest, type RestVendor } from '../cloud/rest-client.js';
import { ActionWatch } from './action-watch.js';
import type { Action, Entities, Named } from './api-types.js';
import { errorIn, failureOf, nameTaken, refusalOf } from './errors.js';

/** Hetzner documents no lag. This is a margin. */
export const LAG_MS = 10_000;

const HETZNER: RestVendor = {
  title: 'Hetzner',
  origin: 'https://api.hetzner.cloud',
  limits: [{ kind: 'bucket', requests: 3600, periodMs: 3_600_000, reserve: 200 }],
  isLocked: (answer) => ['locked', 'conflict'].includes(errorIn(answer).code),
  refusal: (answer, { method, path }) => (errorIn(answer).code === 'maintenance' ? failureOf : refusalOf)(`refused ${method} ${path}`, errorIn(answer)),
};

type Entity = keyof Entities;
type Paged = { meta: { pagination: { next_page: number | null; total_entries: number | null } } };

export interface NewEntity extends Record<string, unknown> {
  readonly name: string;
  readonly labels: CloudLabels;
}

export const hasLabels = (found: Named, labels: CloudLabels): boolean => Object.entries(labels).every(([key, value]) => found.labels?.[key] === value);

export class HetznerApi {
  readonly rest: RestClient;
  readonly time: CloudTime;
  private readonly watches: { urgent: ActionWatch; ordinary: ActionWatch };

  constructor(access: CloudAccess) {
    this.time = access.time;
    this.rest = new RestClient(access, HETZNER);
    this.watches = { urgent: new ActionWatch(this.rest, this.time, true), ordinary: new ActionWatch(this.rest, this.time, false) };
  }

  async get<E extends Entity>(entity: E, id: string | number, isUrgent = false): Promise<Entities[E] | undefined> {
    return (await this.rest.find<Entities>({ method: 'GET', path: `/v1/${entity}s/${id}`, isUrgent }))?.[entity];
  }

  list<E extends Entity>(entity: E, query: RestRequest['query'] = {}): Promise<Entities[E][]> {
    return readPages(
      async (page) => {
        const body = await this.rest.call<Paged & Record<string, unknown>>({ method: 'GET', path: `/v1/${entity}s`, query: { ...query, page, per_page: 50 } });
        const { next_page: next, total_entries: total } = body.meta.pagination;
        return { entries: body[`${entity}s`] as Entities[E][], hasNext: next !== null, total: total ?? undefined };
      },
      ({ id }) => id,
    );
  }

  async labelled<E extends Entity>(entity: E, labels: CloudLabels): Promise<Entities[E][]> {
    const selector = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
    return (await this.list(entity, { label_selector: selector.join(','), sort: 'id' })).filter((found) => hasLabels(found, labels));
  }

  /** Names are unique, so of several processes only one creates it. */
  async ensure<E extends Entity>(entity: E, body: NewEntity): Promise<Entities[E]> {
    const found = await this.named(entity, body);
    if (found !== undefined) return found;
    const request: RestRequest = { method: 'POST', path: `/v1/${entity}s`, body };
    const answer = await this.rest.send(request);
    return (await this.createdBefore(entity, body, answer)) ?? this.rest.bodyOf<Entities>(answer, request)[entity];
  }

  /** Looks after any refusal of a create: an earlier attempt may have taken the name, and also the last of a quota. */
  async createdBefore<E extends Entity>(entity: E, body: NewEntity, answer: RestAnswer): Promise<Entities[E] | undefined> {
    if (answer.status < 400) return undefined;
    if (errorIn(answer).code !== 'uniqueness_error') return this.named(entity, body);
    return poll(this.time, { what: `Hetzner to list ${body.name}`, patienceMs: 6 * LAG_MS }, () => this.named(entity, body));
  }

  ended(actions: readonly Action[], isUrgent = false): Promise<Action[]> {
    return Promise.all(actions.map((action) => this.watches[isUrgent ? 'urgent' : 'ordinary'].ended(action)));
  }

  /** Sends a repeatable change, and waits until its actions have succeeded. Returns the code of a refusal if it is among the `expected`. */
  async change(request: RestRequest, expected: readonly string[] = []): Promise<string | undefined> {
    const answer = await this.rest.send({ isRepeatable: true, ...request });
    if (expected.includes(errorIn(answer).code)) return errorIn(answer).code;
    const { action, actions = [] } = this.rest.bodyOf<{ action?: Action; actions?: Action[] } | undefined>(answer, request) ?? {};
    for (const { error } of await this.ended(action ? [action] : actions, request.isUrgent)) {
      if (error) throw failureOf(`failed at ${request.method} ${request.path}`, error);
    }
    return undefined;
  }

  private async named<E extends Entity>(entity: E, { name, labels }: NewEntity): Promise<Entities[E] | undefined> {
    const [found] = await this.list(entity, { name });
    if (found !== undefined && !hasLabels(found, labels)) throw nameTaken(entity, name);
    return found;
  }
}
