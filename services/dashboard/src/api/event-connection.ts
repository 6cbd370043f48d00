import { HoldfastClient, HoldfastError, type ServerEvent } from '@holdfast/client';

export type { ServerEvent };

/** `connecting` only until the first attempt has ended. */
export type ConnectionState = { readonly word: 'connecting' | 'live' | 'signed-out' } | { readonly word: 'lost'; readonly since: number; readonly attempts: number };

export type ToTab = { readonly state: ConnectionState } | { readonly events: readonly ServerEvent[] };

/** Query parameters of `GET /v1/events`, as pairs. The values of one name are joined by commas. */
export type Wishes = readonly (readonly [name: string, value: string])[];

/** `null`: the tab leaves. `renew`: the tab has a session that the connection may not know yet. */
export type FromTab = { readonly wishes: Wishes; readonly renew?: true } | null;

const REFUSED_PAUSE_MS = 5_000;

/** One connection to `GET /v1/events` for any number of tabs: browsers open only six connections to an origin. */
export class EventConnection {
  private readonly tabs = new Map<MessagePort, Wishes>();
  private state: ConnectionState = { word: 'connecting' };
  private query: string | undefined;
  private position: string | undefined;
  private readonly unposted: ServerEvent[] = [];
  private current = new AbortController();

  serve(port: MessagePort): void {
    port.onmessage = ({ data }: MessageEvent<FromTab>) => {
      const isNew = !this.tabs.has(port);
      if (data === null) this.tabs.delete(port);
      else this.tabs.set(port, data.wishes);
      const mustRenew = data?.renew === true || (data !== null && this.state.word === 'signed-out');
      if (mustRenew) [this.state, this.position] = [{ word: 'connecting' }, undefined];
      if (isNew) port.postMessage({ state: this.state } satisfies ToTab);
      this.reconnect(mustRenew || (isNew && this.state.word === 'lost'));
    };
  }

  /** Replaces the connection if the tabs now want other events. The new one starts where the old one was, so no fact is missed. */
  private reconnect(always: boolean): void {
    const values = new Map<string, Set<string>>();
    for (const [name, value] of [...this.tabs.values()].flat()) values.set(name, (values.get(name) ?? new Set<string>()).add(value));
    const query = this.tabs.size === 0 ? undefined : String(new URLSearchParams([...values].map(([name, all]) => [name, [...all].sort().join(',')]).sort()));
    if (query === this.query && !always) return;
    this.query = query;
    this.current.abort();
    this.current = new AbortController();
    if (query === undefined) [this.state, this.position] = [{ word: 'connecting' }, undefined];
    else void this.follow(query, this.current.signal);
  }

  private async follow(query: string, replaced: AbortSignal): Promise<void> {
    const client = new HoldfastClient({ url: location.origin });
    const onConnect = (position: string): void => {
      this.position = position;
      this.announce({ word: 'live' });
    };
    while (!replaced.aborted) {
      try {
        const wanted = { ...Object.fromEntries(new URLSearchParams(query)), after: this.position };
        // After a loss the tabs load everything again, so the facts in between are not needed.
        for await (const event of client.events({ query: wanted, signal: replaced, resume: false, onConnect, onDisconnect: () => this.lose() })) this.pass(event);
      } catch (error) {
        if (error instanceof HoldfastError && error.status === 401) return this.announce({ word: 'signed-out' });
        this.lose();
        await new Promise((resolve) => setTimeout(resolve, REFUSED_PAUSE_MS));
      }
    }
  }

  private lose(): void {
    this.position = undefined;
    const { since = Date.now(), attempts = 0 } = this.state.word === 'lost' ? this.state : {};
    this.announce({ word: 'lost', since, attempts: attempts + 1 });
  }

  /** Events that arrive together are posted together, so that the tabs render them once. */
  private pass(event: ServerEvent): void {
    if (event.kind === 'fact') this.position = event.data.position;
    if (this.unposted.push(event) === 1) setTimeout(() => this.post({ events: this.unposted.splice(0) }));
  }

  private announce(state: ConnectionState): void {
    this.state = state;
    this.post({ state });
  }

  private post(message: ToTab): void {
    for (const port of this.tabs.keys()) port.postMessage(message);
  }
}
