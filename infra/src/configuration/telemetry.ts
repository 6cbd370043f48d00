import { isAbsolute } from 'node:path';
import { readSize } from '@holdfast/domain/grammar';

type Failure = new (message: string) => Error;

/** How much of the nodes' logs is kept. With 0, none is collected. */
export interface LogLimits {
  readonly clusterBytes: number;
  readonly totalBytes: number;
}

const LOG_LIMITS: LogLimits = { clusterBytes: 32 * 1024 ** 2, totalBytes: 512 * 1024 ** 2 };
const LOG_BYTES_MIN = 1024 ** 2;

export const readLogLimits = (env: NodeJS.ProcessEnv, Failure: Failure): LogLimits => {
  const size = (name: string, fallback: number): number => {
    const bytes = env[name] ? (readSize(env[name]).value ?? NaN) : fallback;
    if (bytes === 0 || bytes >= LOG_BYTES_MIN) return bytes;
    throw new Failure(`${name} is ${JSON.stringify(env[name])}; use a size of at least 1MiB, or 0 to collect no logs.`);
  };
  return { clusterBytes: size('HOLDFAST_LOGS_PER_CLUSTER', LOG_LIMITS.clusterBytes), totalBytes: size('HOLDFAST_LOGS_TOTAL', LOG_LIMITS.totalBytes) };
};

/** Where logs and metrics are sent by OTLP. A signal without a target is not sent. */
export interface OtlpSettings {
  readonly logs?: OtlpTarget;
  readonly metrics?: OtlpTarget & { readonly intervalMs: number };
}

export interface OtlpTarget {
  /** Its path and query may hold a secret, as may the headers: never to be logged. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  readonly isCompressed: boolean;
  /** Paths of PEM files, by their names in Node's TLS options. */
  readonly files: Readonly<Partial<Record<'ca' | 'cert' | 'key', string>>>;
  /** Added to every resource. */
  readonly attributes: Readonly<Record<string, string>>;
}

type Signal = keyof OtlpSettings;

/** Reports whether Holdfast reads this variable of OpenTelemetry. */
export const isOtlpVariable = (name: string): boolean =>
  /^OTEL_EXPORTER_OTLP_(LOGS_|METRICS_)?(ENDPOINT|PROTOCOL|HEADERS|TIMEOUT|COMPRESSION|CERTIFICATE|CLIENT_CERTIFICATE|CLIENT_KEY)$/.test(name) ||
  ['OTEL_METRIC_EXPORT_INTERVAL', 'OTEL_RESOURCE_ATTRIBUTES'].includes(name);

/** Reads OpenTelemetry's standard variables, but only for these signals: an environment may have them for other programs. */
export const readOtlpSettings = (env: NodeJS.ProcessEnv, signals: readonly Signal[], Failure: Failure): OtlpSettings => ({
  ...(signals.includes('logs') && { logs: readTarget(env, 'logs', Failure) }),
  ...(signals.includes('metrics') && {
    metrics: { ...readTarget(env, 'metrics', Failure), intervalMs: milliseconds(env, 'OTEL_METRIC_EXPORT_INTERVAL', 60_000, 3_600_000, Failure) },
  }),
});

const readTarget = (env: NodeJS.ProcessEnv, signal: Signal, Failure: Failure): OtlpTarget => {
  const ofSignal = `OTEL_EXPORTER_OTLP_${signal.toUpperCase()}_`;
  const nameOf = (option: string): string => (env[`${ofSignal}${option}`] ? `${ofSignal}${option}` : `OTEL_EXPORTER_OTLP_${option}`);
  const choice = (option: string, allowed: readonly string[]): string | undefined => {
    const value = env[nameOf(option)] || undefined;
    if (value === undefined || allowed.includes(value)) return value;
    throw new Failure(`${nameOf(option)} is ${JSON.stringify(value)}; use ${allowed.join(' or ')}.`);
  };
  const url = URL.parse(env[nameOf('ENDPOINT')] ?? '');
  if (url === null || !['http:', 'https:'].includes(url.protocol) || url.username !== '' || url.password !== '') {
    const example = 'an address such as http://collector:4318, without a user name or password';
    throw new Failure(`${nameOf('ENDPOINT')} must be ${example}, since HOLDFAST_OTLP names ${signal}.`);
  }
  if (!nameOf('ENDPOINT').startsWith(ofSignal)) url.pathname = `${url.pathname.replace(/\/$/, '')}/v1/${signal}`;
  choice('PROTOCOL', ['http/json']);
  const headers = pairs(env, nameOf('HEADERS'), Failure);
  if (Object.entries(headers).some(([name, value]) => !/^[\w!#$%&'*+.^`|~-]+$/.test(name) || /[^ -~]/.test(value))) {
    throw new Failure(`${nameOf('HEADERS')} has a character that HTTP does not allow in a header.`);
  }
  const files = Object.entries({ ca: 'CERTIFICATE', cert: 'CLIENT_CERTIFICATE', key: 'CLIENT_KEY' }).flatMap(([file, option]): [string, string][] => {
    const path = env[nameOf(option)];
    if (path && !isAbsolute(path)) throw new Failure(`${nameOf(option)} must be the absolute path of a PEM file.`);
    return path ? [[file, path]] : [];
  });
  return {
    url: url.href,
    headers,
    timeoutMs: milliseconds(env, nameOf('TIMEOUT'), 10_000, OTLP_TIMEOUT_MS_MAX, Failure),
    isCompressed: choice('COMPRESSION', ['gzip', 'none']) === 'gzip',
    files: Object.fromEntries(files),
    attributes: pairs(env, 'OTEL_RESOURCE_ATTRIBUTES', Failure),
  };
};

const OTLP_TIMEOUT_MS_MAX = 60_000;

const milliseconds = (env: NodeJS.ProcessEnv, name: string, fallback: number, most: number, Failure: Failure): number => {
  const ms = Number(env[name] || fallback);
  if (Number.isInteger(ms) && ms >= 1_000 && ms <= most) return ms;
  throw new Failure(`${name} is ${JSON.stringify(env[name])}; use milliseconds from 1000 to ${most}.`);
};

/** `name=value,name=value`, with percent-encoded values. The error does not repeat the text, which may hold a secret. */
const pairs = (env: NodeJS.ProcessEnv, name: string, Failure: Failure): Record<string, string> => {
  const malformed = (): Error => new Failure(`${name} must be a list such as name=value,other=value. In a value, write %2C for a comma and %25 for %.`);
  const read = (pair: string): [string, string] => {
    const [, key, value] = /^([^=]+)=(.*)$/s.exec(pair) ?? [];
    if (key === undefined || value === undefined) throw malformed();
    try {
      return [key.trim(), decodeURIComponent(value.trim())];
    } catch {
      throw malformed();
    }
  };
  return Object.fromEntries(
    (env[name] ?? '')
      .split(',')
      .filter((pair) => pair.trim() !== '')
      .map(read),
  );
};
